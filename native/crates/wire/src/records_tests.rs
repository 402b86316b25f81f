//! The records against those of rustls, which earlier releases use.

use super::*;
use crate::handshake::Handshake;
use crate::tls::{client_config, no_name, provider, server_config};
use crate::{Credentials, tls_client, tls_server};
use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair};
use rustls::{ClientConnection, Connection, ServerConnection};
use std::io::{Read, Write};
use std::sync::Arc;

pub fn below(state: &mut u64, end: usize) -> usize {
    *state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
    (*state >> 33) as usize % end
}

fn pem(label: &str, bytes: &[u8]) -> String {
    let digits = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let text = bytes.chunks(3).flat_map(|three| {
        let bits = (0..3).fold(0, |bits, at| bits << 8 | usize::from(three.get(at).copied().unwrap_or(0)));
        (0..4).map(move |at| if at > three.len() { '=' } else { char::from(digits[bits >> (18 - 6 * at) & 63]) })
    });
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", text.collect::<String>())
}

/// A new key, and a certificate that has nothing but its public part.
pub fn key_and_chain() -> (String, String) {
    let (random, algorithm) = (ring::rand::SystemRandom::new(), &ECDSA_P256_SHA256_ASN1_SIGNING);
    let key = EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
    let pair = EcdsaKeyPair::from_pkcs8(algorithm, key.as_ref(), &random).unwrap();
    let curve = b"\x30\x59\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07\x03\x42\x00";
    let start = b"\x30\x72\x30\x6b\xa0\x03\x02\x01\x02\x02\x01\x01\x30\x00\x30\x00\x30\x00\x30\x00";
    let certificate = [&start[..], curve, pair.public_key().as_ref(), b"\x30\x00\x03\x01\x00"].concat();
    (pem("PRIVATE KEY", key.as_ref()), pem("CERTIFICATE", &certificate))
}

/// Our end, rustls at the other end, and what that has sent behind its handshake.
fn connect(seed: &mut u64) -> (Records, Connection, Vec<u8>) {
    let (key, chain) = key_and_chain();
    let credentials = Credentials { key: &key, chain: &chain };
    let (mut own, mut peer): (Handshake, Connection) = if below(seed, 2) == 0 {
        let mut one_cipher = provider().as_ref().clone();
        one_cipher.cipher_suites = vec![one_cipher.cipher_suites[below(seed, 3)]];
        let config = Arc::new(client_config(Some(&credentials), Arc::new(one_cipher)).unwrap());
        (tls_server(&credentials).unwrap(), ClientConnection::new(config, no_name()).unwrap().into())
    } else {
        let mut config = server_config(&credentials).unwrap();
        (config.send_tls13_tickets, config.max_fragment_size) = (2, Some(64));
        config.session_storage = rustls::server::ServerSessionMemoryCache::new(4);
        (tls_client(Some(&credentials)).unwrap(), ServerConnection::new(Arc::new(config)).unwrap().into())
    };
    let (mut output, mut input) = (Vec::new(), Vec::new());
    peer.set_buffer_limit(None);
    own.advance(&mut output).unwrap();
    while !own.is_complete() {
        assert_eq!(deliver(&mut peer, &mut output), Ok(Vec::new()));
        collect(&mut peer, &mut input);
        let count = own.push(&input[..input.len().min(below(seed, 300))], &mut output).unwrap();
        input.drain(..count);
    }
    assert_eq!(deliver(&mut peer, &mut output), Ok(Vec::new()));
    let (records, peer_chain, _) = own.finish().unwrap();
    assert_eq!(pem("CERTIFICATE", &peer_chain[0]), chain);
    (records, peer, input)
}

fn collect(peer: &mut Connection, input: &mut Vec<u8>) {
    while peer.wants_write() {
        peer.write_tls(input).unwrap();
    }
}

fn deliver(peer: &mut Connection, output: &mut Vec<u8>) -> Result<Vec<u8>, Error> {
    let (mut rest, mut data) = (output.as_slice(), Vec::new());
    while !rest.is_empty() {
        peer.read_tls(&mut rest).unwrap();
        peer.process_new_packets()?;
        // It ends with WouldBlock.
        let _ = peer.reader().read_to_end(&mut data);
    }
    output.clear();
    Ok(data)
}

/// The data before the end or the first error.
fn open_all(records: &mut Records, input: &mut Vec<u8>) -> (Vec<u8>, Option<Error>) {
    let mut data = Vec::new();
    loop {
        match records.open(input) {
            Ok(Some((length, count))) => data.extend(input.drain(..length).skip(HEADER_BYTES).take(count)),
            other => return (data, other.err()),
        }
    }
}

#[test]
fn both_directions_agree_with_rustls_across_new_keys() {
    let mut ciphers = std::collections::BTreeSet::new();
    for mut seed in 0..32 {
        let (mut records, mut peer, mut input) = connect(&mut seed);
        ciphers.insert(u16::from(peer.negotiated_cipher_suite().unwrap().suite()));
        for _ in 0..12 {
            let lengths = [0; 3].map(|_| [0, 1, RECORD_BYTES, below(&mut seed, 40_000)][below(&mut seed, 4)]);
            let pieces = lengths.map(|length| (0..length).map(|_| below(&mut seed, 3) as u8).collect::<Vec<_>>());
            let is_asked = below(&mut seed, 3) == 0;
            if is_asked {
                peer.refresh_traffic_keys().unwrap();
            }
            peer.writer().write_all(&pieces.concat()).unwrap();
            collect(&mut peer, &mut input);
            assert_eq!(open_all(&mut records, &mut input), (pieces.concat(), None));
            assert!(records.is_update_due || !is_asked);
            let mut output = Vec::new();
            records.seal(&pieces.each_ref().map(|piece| IoSlice::new(piece)), &mut output).unwrap();
            assert_eq!(deliver(&mut peer, &mut output), Ok(pieces.concat()));
        }
        peer.send_close_notify();
        collect(&mut peer, &mut input);
        assert_eq!(open_all(&mut records, &mut input).1, Some(Error::AlertReceived(AlertDescription::CloseNotify)));
    }
    assert_eq!(ciphers.len(), 3);
}

/// Two ends of ours.
fn pair() -> [Records; 2] {
    let (key, chain) = key_and_chain();
    let mut ends = [tls_client(None), tls_server(&Credentials { key: &key, chain: &chain })].map(Result::unwrap);
    let mut bytes = Vec::new();
    ends[0].advance(&mut bytes).unwrap();
    for turn in [1, 0, 1] {
        let mut input = std::mem::take(&mut bytes);
        while !input.is_empty() {
            let count = ends[turn].push(&input, &mut bytes).unwrap();
            input.drain(..count);
        }
    }
    ends.map(|end| end.finish().unwrap().0)
}

#[test]
fn a_key_is_replaced_at_its_limit() {
    let ([mut client, mut server], mut bytes) = (pair(), Vec::new());
    (client.sending.sequence, server.receiving.sequence) = (RECORDS_PER_KEY - 1, RECORDS_PER_KEY - 1);
    client.seal(&[IoSlice::new(&[7; 3 * RECORD_BYTES])], &mut bytes).unwrap();
    assert_eq!(open_all(&mut server, &mut bytes), (vec![7; 3 * RECORD_BYTES], None));
    assert_eq!((client.sending.sequence, server.receiving.sequence), (2, 2));
}

#[test]
fn changed_repeated_and_missing_records_deliver_nothing() {
    for mut seed in 0..200 {
        let ([mut client, mut server], mut records) = (pair(), [0, 1, 2].map(|_| Vec::new()));
        for (record, data) in records.iter_mut().zip([b"one", b"two", b"end"]) {
            client.seal(&[IoSlice::new(data)], record).unwrap();
        }
        match below(&mut seed, 8) {
            0 => records[1] = records[0].clone(),
            1 => records[1].clear(),
            _ => records[1][below(&mut seed, HEADER_BYTES + 4 + TAG_BYTES)] ^= 1 << below(&mut seed, 8),
        }
        let (data, error) = open_all(&mut server, &mut [records.concat(), vec![0; SEALED_BYTES_MAX]].concat());
        assert!(data == b"one" && error.is_some());
    }
}

#[test]
fn wrong_contents_of_a_peer_with_the_key_cause_no_panic() {
    let mut errors = std::collections::BTreeSet::new();
    for mut seed in 0..400 {
        let ([mut client, mut server], mut bytes) = (pair(), Vec::new());
        for _ in 0..3 {
            let kind = [0, ALERT, HANDSHAKE, HANDSHAKE, HANDSHAKE, DATA][below(&mut seed, 6)];
            let mut content = [KEY_UPDATE, 0, 0, 1, 0, 0][..below(&mut seed, 7)].to_vec();
            if let Some(byte) = content.get_mut(below(&mut seed, 8)) {
                *byte = [0, 1, 2, NEW_SESSION_TICKET, 255][below(&mut seed, 5)];
            }
            client.sending.seal(kind, &mut bytes, |output| output.extend(content)).unwrap();
        }
        if let (_, Some(Error::General(text))) = open_all(&mut server, &mut bytes) {
            errors.insert(text);
        }
    }
    assert_eq!(errors.len(), 5, "{errors:?}");
}

/// Each of `plain` has the content of a record, its type and its padding.
fn seal_plain(records: &mut Records, plain: &[&[u8]], bytes: &mut Vec<u8>) {
    for (&last, start) in plain.iter().filter_map(|record| record.split_last()) {
        records.sending.seal(last, bytes, |output| output.extend(start)).unwrap();
    }
}

/// What a client makes of such records.
fn open_plain(plain: &[&[u8]]) -> (Vec<u8>, Option<Error>) {
    let ([mut client, mut server], mut bytes) = (pair(), Vec::new());
    seal_plain(&mut server, plain, &mut bytes);
    open_all(&mut client, &mut bytes)
}

#[test]
fn padding_is_removed_and_counts_for_the_limit() {
    let padded = |length: usize| [&[7, 0, DATA][..], &vec![0; length - 3]].concat();
    assert_eq!(open_plain(&[&padded(4), &padded(RECORD_BYTES + 1)]), (vec![7, 0, 7, 0], None));
    for length in [RECORD_BYTES + 2, SEALED_BYTES_MAX] {
        assert_eq!(open_plain(&[&padded(length)]), (Vec::new(), Some(Error::PeerSentOversizedRecord)));
    }
}

const USER_CANCELED: &[u8] = &[1, 90, ALERT];

#[test]
fn a_message_may_span_records_with_nothing_between_them() {
    let update = [KEY_UPDATE, 0, 0, 1, 1];
    for cut in 1..update.len() {
        let [start, end] = [&update[..cut], &update[cut..]].map(|part| [part, &[HANDSHAKE]].concat());
        let ([mut client, mut server], mut bytes) = (pair(), Vec::new());
        seal_plain(&mut server, &[&start, &end], &mut bytes);
        server.update_own_key(&mut Vec::new()).unwrap();
        seal_plain(&mut server, &[&[7, DATA]], &mut bytes);
        assert_eq!((open_all(&mut client, &mut bytes), client.is_update_due), ((vec![7], None), true));
        for between in [&[7, DATA][..], &[DATA], USER_CANCELED, &[1, 0, ALERT]] {
            assert_eq!(open_plain(&[&start, between, &end]), (Vec::new(), Some(unexpected("another record inside a message"))));
        }
    }
    assert!(open_plain(&[&[&update[..], &[NEW_SESSION_TICKET, HANDSHAKE]].concat()]).1.is_some());
}

#[test]
fn records_without_data_are_limited() {
    for idle in [None, Some(&[DATA][..]), Some(USER_CANCELED), Some(&[NEW_SESSION_TICKET, 0, 0, 0, HANDSHAKE])] {
        let ([mut client, mut server], mut bytes) = (pair(), Vec::new());
        for count in [IDLE_COUNT_MAX, IDLE_COUNT_MAX, IDLE_COUNT_MAX + 1] {
            (0..count).for_each(|_| match idle {
                Some(record) => seal_plain(&mut server, &[record], &mut bytes),
                None => server.update_own_key(&mut bytes).unwrap(),
            });
            seal_plain(&mut server, &[&[7, DATA]], &mut bytes);
        }
        assert_eq!(open_all(&mut client, &mut bytes), (vec![7, 7], Some(unexpected("too many records without data"))));
    }
}

#[test]
fn a_damaged_handshake_fails_or_agrees_on_its_keys() {
    let ((key, chain), mut failed_count) = (key_and_chain(), 0);
    'seeds: for mut seed in 0..600 {
        let mut ends = [tls_client(None), tls_server(&Credentials { key: &key, chain: &chain })].map(Result::unwrap);
        let (mut bytes, damaged_step) = (Vec::new(), below(&mut seed, 3));
        ends[0].advance(&mut bytes).unwrap();
        for (step, turn) in [1, 0, 1].into_iter().enumerate() {
            let mut input = std::mem::take(&mut bytes);
            if step == damaged_step {
                let end = [12, input.len()][below(&mut seed, 2)];
                input[below(&mut seed, end)] ^= 1 << below(&mut seed, 8);
            }
            while !ends[turn].is_complete() {
                match ends[turn].push(&input[..input.len().min(HEADER_BYTES + below(&mut seed, 200))], &mut bytes) {
                    Ok(0) => break,
                    Ok(count) => drop(input.drain(..count)),
                    Err(_) => {
                        failed_count += 1;
                        continue 'seeds;
                    }
                }
            }
        }
        if ends.iter().all(Handshake::is_complete) {
            let [mut client, mut server] = ends.map(|end| end.finish().unwrap().0);
            seal_plain(&mut client, &[&[7, DATA]], &mut bytes);
            assert_eq!(open_all(&mut server, &mut bytes), (vec![7], None));
        }
    }
    assert!((300..600).contains(&failed_count), "{failed_count}");
}
