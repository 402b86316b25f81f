//! The records of TLS 1.3 after the handshake (RFC 8446, section 5), in the buffers of the socket.
//!
//! rustls would copy each received byte three times, and allocate for each record. So it only
//! derives the keys, as it does for TLS in a kernel. The ciphers are those of ring.
//!
//!   | 23 | 3 3 | length u16 BE | encrypted: content, its type 1, zeros | tag 16 |
//!
//! Invariants: no nonce is used twice with a key, and a key is replaced before the limit of its
//! cipher. No content leaves `open` before its tag is verified.
//! No close_notify is sent or required: HTTP/2 marks the end of each stream, so a cut one fails.

use ring::aead::{self, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use rustls::client::ClientConnectionData;
use rustls::kernel::KernelConnection;
use rustls::server::ServerConnectionData;
use rustls::{AlertDescription, ConnectionTrafficSecrets, Error, ExtractedSecrets};
use std::io::IoSlice;

/// The content of one record, at most.
pub const RECORD_BYTES: usize = 16 * 1024;
pub const HEADER_BYTES: usize = 5;
const TAG_BYTES: usize = 16;
pub const SEALED_BYTES_MAX: usize = HEADER_BYTES + RECORD_BYTES + 256;
/// AES-GCM allows 2^24.5 full records for one key. These are 128 GiB.
pub const RECORDS_PER_KEY: u64 = 1 << 23;
const MESSAGE_BYTES_MAX: usize = 64 << 10;
/// Messages, warnings and empty records in a row. A new key costs the peer only 27 bytes.
const IDLE_COUNT_MAX: usize = 32;

pub const ALERT: u8 = 21;
pub const HANDSHAKE: u8 = 22;
const DATA: u8 = 23;
const NEW_SESSION_TICKET: u8 = 4;
const KEY_UPDATE: u8 = 24;
const FATAL: u8 = 2;
/// It asks for no new key of the peer.
pub const OWN_KEY_UPDATE: [u8; 5] = [KEY_UPDATE, 0, 0, 1, 0];

/// A key, with the number of its next record.
pub type Secrets = (u64, ConnectionTrafficSecrets);

/// With the header.
pub fn record_bytes(header: &[u8; HEADER_BYTES]) -> usize {
    HEADER_BYTES + usize::from(u16::from_be_bytes([header[3], header[4]]))
}

/// It derives the next keys.
pub enum Schedule {
    Client(KernelConnection<ClientConnectionData>),
    Server(KernelConnection<ServerConnectionData>),
}

struct Keys {
    key: LessSafeKey,
    iv: [u8; NONCE_LEN],
    sequence: u64,
}

impl Keys {
    fn new((sequence, secrets): &Secrets) -> Result<Self, Error> {
        let unknown = || Error::General("the cipher is unknown".to_owned());
        let (algorithm, key, iv) = match secrets {
            ConnectionTrafficSecrets::Aes128Gcm { key, iv } => (&aead::AES_128_GCM, key, iv),
            ConnectionTrafficSecrets::Aes256Gcm { key, iv } => (&aead::AES_256_GCM, key, iv),
            ConnectionTrafficSecrets::Chacha20Poly1305 { key, iv } => (&aead::CHACHA20_POLY1305, key, iv),
            _ => return Err(unknown()),
        };
        let key = LessSafeKey::new(UnboundKey::new(algorithm, key.as_ref()).map_err(|_| unknown())?);
        Ok(Self { key, iv: iv.as_ref().try_into().map_err(|_| unknown())?, sequence: *sequence })
    }

    fn next_nonce(&mut self) -> Result<Nonce, Error> {
        let mut nonce = self.iv;
        nonce[NONCE_LEN - 8..].iter_mut().zip(self.sequence.to_be_bytes()).for_each(|(byte, count)| *byte ^= count);
        self.sequence = self.sequence.checked_add(1).ok_or(Error::DecryptError)?;
        Ok(Nonce::assume_unique_for_key(nonce))
    }

    /// `fill` appends the content. After an error the output is as it was.
    fn seal(&mut self, kind: u8, output: &mut Vec<u8>, fill: impl FnOnce(&mut Vec<u8>)) -> Result<(), Error> {
        let (begin, nonce) = (output.len(), self.next_nonce()?);
        output.extend([0; HEADER_BYTES]);
        fill(output);
        output.push(kind);
        let (place, content) = output[begin..].split_at_mut(HEADER_BYTES);
        let [high, low] = ((content.len() + TAG_BYTES) as u16).to_be_bytes();
        let header = [DATA, 3, 3, high, low];
        place.copy_from_slice(&header);
        let Ok(tag) = self.key.seal_in_place_separate_tag(nonce, Aad::from(header), content) else {
            output.truncate(begin);
            return Err(Error::EncryptError);
        };
        output.extend_from_slice(tag.as_ref());
        Ok(())
    }
}

pub struct Records {
    schedule: Schedule,
    sending: Keys,
    receiving: Keys,
    /// The peer has asked for a new key. It comes before the next data.
    is_update_due: bool,
    /// The start of a message of the handshake protocol.
    message: Vec<u8>,
    /// Since the last data.
    idle_count: usize,
}

impl Records {
    pub fn new(secrets: &ExtractedSecrets, schedule: Schedule) -> Result<Self, Error> {
        Ok(Self {
            schedule,
            sending: Keys::new(&secrets.tx)?,
            receiving: Keys::new(&secrets.rx)?,
            is_update_due: false,
            message: Vec::new(),
            idle_count: 0,
        })
    }

    /// Appends the pieces as records.
    pub fn seal(&mut self, pieces: &[IoSlice], output: &mut Vec<u8>) -> Result<(), Error> {
        let mut left: usize = pieces.iter().map(|piece| piece.len()).sum();
        output.reserve(left + left.div_ceil(RECORD_BYTES) * (HEADER_BYTES + 1 + TAG_BYTES));
        let (mut pieces, mut piece) = (pieces.iter(), &[][..]);
        while left > 0 {
            if self.is_update_due || self.sending.sequence >= RECORDS_PER_KEY {
                self.update_own_key(output)?;
            }
            let mut wanted = left.min(RECORD_BYTES);
            left -= wanted;
            self.sending.seal(DATA, output, |output| {
                while wanted > 0 {
                    if piece.is_empty() {
                        piece = pieces.next().expect("the pieces have the bytes that were counted");
                    }
                    let part;
                    (part, piece) = piece.split_at(piece.len().min(wanted));
                    output.extend_from_slice(part);
                    wanted -= part.len();
                }
            })?;
        }
        Ok(())
    }

    fn update_own_key(&mut self, output: &mut Vec<u8>) -> Result<(), Error> {
        self.sending.seal(HANDSHAKE, output, |output| output.extend(OWN_KEY_UPDATE))?;
        self.sending = Keys::new(&self.next_own_secrets()?)?;
        Ok(())
    }

    pub fn is_update_due(&self) -> bool {
        self.is_update_due
    }

    /// For what follows a KeyUpdate of ours.
    pub fn next_own_secrets(&mut self) -> Result<Secrets, Error> {
        self.is_update_due = false;
        match &mut self.schedule {
            Schedule::Client(schedule) => schedule.update_tx_secret(),
            Schedule::Server(schedule) => schedule.update_tx_secret(),
        }
    }

    /// Tells the peer why the connection ends.
    pub fn seal_alert(&mut self, error: &Error, output: &mut Vec<u8>) {
        let Some(alert) = alert_of(error) else { return };
        // The connection ends in any case.
        let _ = self.sending.seal(ALERT, output, |output| output.extend(alert));
    }

    /// Decrypts the first record in place. Returns its length and that of its data, which follows
    /// the header. None: the record is not whole yet.
    pub fn open(&mut self, bytes: &mut [u8]) -> Result<Option<(usize, usize)>, Error> {
        let Some(&header) = bytes.first_chunk::<HEADER_BYTES>() else { return Ok(None) };
        let length = record_bytes(&header);
        if header[0] != DATA {
            return Err(unexpected("a record that is not encrypted"));
        }
        if length > SEALED_BYTES_MAX {
            return Err(Error::PeerSentOversizedRecord);
        }
        let Some(sealed) = bytes.get_mut(HEADER_BYTES..length) else { return Ok(None) };
        let nonce = self.receiving.next_nonce()?;
        let padded = self.receiving.key.open_in_place(nonce, Aad::from(header), sealed).map_err(|_| Error::DecryptError)?;
        if padded.len() > RECORD_BYTES + 1 {
            return Err(Error::PeerSentOversizedRecord);
        }
        let end = padded.iter().rposition(|&byte| byte != 0).ok_or_else(|| unexpected("a record without a type"))?;
        match (padded[end], &padded[..end]) {
            (HANDSHAKE, part @ [_, ..]) => self.take_messages(part)?,
            _ if !self.message.is_empty() => return Err(unexpected("another record inside a message")),
            (DATA, []) => self.count_idle()?,
            (DATA, data) => {
                self.idle_count = 0;
                return Ok(Some((length, data.len())));
            }
            // A close_notify follows it.
            (ALERT, &[_, description]) if AlertDescription::from(description) == AlertDescription::UserCanceled => self.count_idle()?,
            (ALERT, &[_, description]) => return Err(Error::AlertReceived(description.into())),
            _ => return Err(unexpected("a record of a wrong type")),
        }
        Ok(Some((length, 0)))
    }

    fn count_idle(&mut self) -> Result<(), Error> {
        self.idle_count += 1;
        if self.idle_count > IDLE_COUNT_MAX { Err(unexpected("too many records without data")) } else { Ok(()) }
    }

    fn take_messages(&mut self, part: &[u8]) -> Result<(), Error> {
        self.message.extend_from_slice(part);
        while let Some(&[kind, a, b, c]) = self.message.first_chunk() {
            let length = 4 + u32::from_be_bytes([0, a, b, c]) as usize;
            if length > MESSAGE_BYTES_MAX {
                return Err(unexpected("a message that is too long"));
            }
            match (kind, self.message.get(4..length)) {
                (_, None) => break,
                // No session is resumed.
                (NEW_SESSION_TICKET, _) if matches!(self.schedule, Schedule::Client(_)) => {}
                // What follows in its record would have the old key.
                (KEY_UPDATE, Some(&[is_requested @ (0 | 1)])) if self.message.len() == length => {
                    self.is_update_due |= is_requested == 1;
                    self.receiving = Keys::new(&match &mut self.schedule {
                        Schedule::Client(schedule) => schedule.update_rx_secret(),
                        Schedule::Server(schedule) => schedule.update_rx_secret(),
                    }?)?;
                }
                _ => return Err(unexpected("a wrong message after the handshake")),
            }
            self.message.drain(..length);
            self.count_idle()?;
        }
        Ok(())
    }
}

/// None: the peer has ended the connection.
pub fn alert_of(error: &Error) -> Option<[u8; 2]> {
    let description = match error {
        Error::AlertReceived(_) => return None,
        Error::DecryptError => AlertDescription::BadRecordMac,
        Error::PeerSentOversizedRecord => AlertDescription::RecordOverflow,
        _ => AlertDescription::UnexpectedMessage,
    };
    Some([FATAL, description.into()])
}

fn unexpected(what: &str) -> Error {
    Error::General(format!("the peer has sent {what}"))
}

#[cfg(test)]
#[path = "records_tests.rs"]
pub(crate) mod tests;
