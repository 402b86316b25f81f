//! Puts the large values of a batch into value files, and counts what still lives in each file.
//!
//! Invariants: a value is durable before the batch with its pointer is written. That batch also has
//! the changed accounts. An account may be too high, which wastes space, but never too low.

use crate::Result;
use crate::entries::{push_field, take_entry};
use crate::value_files::{ValueFile, ValueFiles};
use crate::value_format::{Account, Pointer, Tag, ValueRule, account_key};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

/// A file ends with the value that reaches this size. That bounds a step of the collection.
const FILE_BYTES: u64 = 4 << 20;
/// Larger buffers would be mapped anew by the allocator.
const BUFFER_BYTES: usize = 60 << 10;

/// The tables of the database, and the batch that is being made for them.
pub trait Tables {
    /// Without the batch.
    fn pointer(&self, key: &[u8]) -> Result<Option<Pointer>>;
    /// None deletes.
    fn set(&self, key: &[u8], value: Option<&[u8]>);
}

#[derive(Default)]
pub struct ValueUsage {
    pub live_bytes: u64,
    /// A collection can free these.
    pub dead_bytes: u64,
    /// Files without a living value. The next flush removes them.
    pub empty_bytes: u64,
}

pub struct ValueWriter {
    files: Arc<ValueFiles>,
    tag: Tag,
    rule: ValueRule,
    accounts: BTreeMap<u64, Account>,
    last_file: u64,
    /// The file that takes values, and how many bytes it has without the buffer.
    open: Option<(ValueFile, u64)>,
    buffer: Vec<u8>,
    is_synced: bool,
    /// Files that a collection could not empty, because of damage.
    stuck: BTreeSet<u64>,
    /// What the batch that is being made has changed.
    changed_files: BTreeSet<u64>,
    changed_keys: HashMap<Vec<u8>, Option<Pointer>>,
}

impl ValueWriter {
    /// `list` has all accounts of the tables.
    pub fn new(files: Arc<ValueFiles>, (tag, rule): (Tag, ValueRule), mut list: &[u8]) -> Result<Self> {
        let mut accounts = BTreeMap::new();
        while let Some((key, Some(value))) = take_entry(&mut list) {
            let (file, account) = Account::decode(key, value).ok_or("Corruption: the account of a value file is damaged")?;
            accounts.insert(file, account);
        }
        for file in files.list()? {
            accounts.entry(file).or_insert_with(|| Account { size_bytes: files.size_bytes(file), live_bytes: 0 });
        }
        Ok(Self {
            files,
            tag,
            rule,
            last_file: accounts.last_key_value().map_or(0, |(&file, _)| file),
            accounts,
            open: None,
            buffer: Vec::new(),
            is_synced: true,
            stuck: BTreeSet::new(),
            changed_files: BTreeSet::new(),
            changed_keys: HashMap::new(),
        })
    }

    pub fn set(&mut self, tables: &impl Tables, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        if !self.rule.covers(key) {
            tables.set(key, value);
            return Ok(());
        }
        // A damaged block must not stop the write that replaces its record.
        let old = self.changed_keys.get(key).copied().unwrap_or_else(|| tables.pointer(key).unwrap_or(None));
        match value.filter(|value| value.len() >= self.rule.value_bytes_min as usize || value.starts_with(&self.tag)) {
            Some(value) => {
                let (pointer, stored) = Pointer::pack(value);
                let pointer = self.append(key, pointer, &stored)?;
                self.point(tables, key, pointer);
            }
            None => {
                tables.set(key, value);
                self.changed_keys.insert(key.to_vec(), None);
            }
        }
        old.map_or(Ok(()), |old| self.release(key, &old))
    }

    fn account(&mut self, file: u64) -> &mut Account {
        self.changed_files.insert(file);
        self.accounts.entry(file).or_default()
    }

    fn point(&mut self, tables: &impl Tables, key: &[u8], pointer: Pointer) {
        tables.set(key, Some(&pointer.encode(&self.tag)));
        self.changed_keys.insert(key.to_vec(), Some(pointer));
        self.account(pointer.file).live_bytes += pointer.entry_bytes(key);
    }

    fn release(&mut self, key: &[u8], pointer: &Pointer) -> Result<()> {
        let account = self.account(pointer.file);
        let left = account.live_bytes.checked_sub(pointer.entry_bytes(key));
        account.live_bytes = left.ok_or_else(|| format!("Corruption: value file {} has more values than its account", pointer.file))?;
        Ok(())
    }

    /// Gives the pointer its place.
    fn append(&mut self, key: &[u8], mut pointer: Pointer, stored: &[u8]) -> Result<Pointer> {
        if self.open.is_none() {
            self.last_file += 1;
            self.account(self.last_file);
            self.open = Some((self.files.create(self.last_file)?, 0));
        }
        push_field(&mut self.buffer, key);
        push_field(&mut self.buffer, stored);
        self.is_synced = false;
        let end = self.open.as_ref().map_or(0, |(_, size_bytes)| *size_bytes) + self.buffer.len() as u64;
        pointer.file = self.last_file;
        pointer.offset = (end - stored.len() as u64) as u32;
        if end >= FILE_BYTES {
            self.sync()?;
            self.open = None;
        } else if self.buffer.len() >= BUFFER_BYTES {
            self.write_buffer()?;
        }
        Ok(pointer)
    }

    fn write_buffer(&mut self) -> Result<()> {
        if let Some((file, size_bytes)) = &mut self.open {
            file.append(*size_bytes, &mut self.buffer)?;
            *size_bytes += self.buffer.len() as u64;
        }
        self.buffer.clear();
        Ok(())
    }

    fn sync(&mut self) -> Result<()> {
        self.write_buffer()?;
        if let Some((file, size_bytes)) = self.open.as_ref().filter(|_| !self.is_synced) {
            file.sync()?;
            let size_bytes = *size_bytes;
            self.account(self.last_file).size_bytes = size_bytes;
        }
        self.is_synced = true;
        Ok(())
    }

    /// After a failure: a full drive gets back what no pointer reaches, and the file gets no more.
    pub fn abandon(&mut self) {
        if let Some((file, _)) = self.open.take() {
            file.cut(self.account(file.number).size_bytes);
        }
        self.buffer.clear();
    }

    /// Afterwards the batch may be written.
    pub fn finish(&mut self, tables: &impl Tables) -> Result<()> {
        self.sync()?;
        self.changed_keys.clear();
        for file in std::mem::take(&mut self.changed_files) {
            let account = self.accounts[&file];
            assert!(account.live_bytes <= account.size_bytes, "all living values of a file are durable");
            tables.set(&account_key(file), (account.live_bytes > 0).then(|| account.encode()).as_deref());
        }
        Ok(())
    }

    fn closed(&self) -> impl Iterator<Item = (&u64, &Account)> {
        self.accounts.iter().filter(|&(&file, _)| self.open.is_none() || file != self.last_file)
    }

    fn empty(&self) -> impl Iterator<Item = (&u64, &Account)> {
        self.closed().filter(|(_, account)| account.live_bytes == 0)
    }

    fn collectable(&self) -> impl Iterator<Item = (&u64, &Account)> {
        self.closed().filter(|(file, account)| account.live_bytes > 0 && account.dead_bytes() > 0 && !self.stuck.contains(file))
    }

    pub fn usage(&self) -> ValueUsage {
        ValueUsage {
            live_bytes: self.accounts.values().map(|account| account.live_bytes).sum(),
            dead_bytes: self.collectable().map(|(_, account)| account.dead_bytes()).sum(),
            empty_bytes: self.empty().map(|(_, account)| account.size_bytes).sum(),
        }
    }

    /// Only after a flush. Damage in the write-ahead log takes a database back to an earlier batch,
    /// which needs its values.
    pub fn remove_empty(&mut self) {
        let empty: Vec<u64> = self.empty().map(|(&file, _)| file).collect();
        for file in &empty {
            self.accounts.remove(file);
            self.stuck.remove(file);
        }
        self.files.retire(&empty);
    }

    /// Moves the living values out of the file with the smallest share of them. Without space for
    /// them it moves nothing, and the database stays usable.
    pub fn collect(&mut self, tables: &impl Tables) -> Result<()> {
        assert!(self.changed_keys.is_empty(), "a collection is the first part of its batch");
        let thinnest = self.collectable().min_by_key(|(_, account)| (account.live_bytes << 16) / account.size_bytes);
        let Some((&file, account)) = thinnest else { return Ok(()) };
        // Reads and the scrub report damage. Here it only keeps the file.
        let content = self.files.open(file).and_then(|open| open.read(0, account.size_bytes as usize)).unwrap_or_default();
        let Ok(moves) = self.copy_living(tables, file, &content) else {
            self.abandon();
            return Ok(());
        };
        for (key, old, new) in moves {
            self.point(tables, key, new);
            self.release(key, &old)?;
        }
        if self.accounts[&file].live_bytes > 0 {
            self.stuck.insert(file);
        }
        Ok(())
    }

    /// A value keeps its checksum, so a damaged one stays damaged.
    fn copy_living<'a>(&mut self, tables: &impl Tables, file: u64, content: &'a [u8]) -> Result<Vec<(&'a [u8], Pointer, Pointer)>> {
        let mut moves = Vec::new();
        let mut rest = content;
        while let Some((key, Some(stored))) = take_entry(&mut rest) {
            let place = (file, content.len() - rest.len() - stored.len(), stored.len());
            if let Ok(Some(old)) = tables.pointer(key)
                && (old.file, old.offset as usize, old.stored_bytes as usize) == place
            {
                moves.push((key, old, self.append(key, old, stored)?));
            }
        }
        self.sync()?;
        Ok(moves)
    }
}
