//! The TLS handshake of one connection, by rustls. It ends with the keys for records.rs.
//!
//! Invariant: rustls gets no byte behind the record that ends the handshake.

use crate::records::{HEADER_BYTES, Records, Schedule, Secrets, record_bytes};
use rustls::client::UnbufferedClientConnection;
use rustls::server::UnbufferedServerConnection;
use rustls::unbuffered::{ConnectionState, EncodeError, UnbufferedStatus};
use rustls::{CommonState, Error};

/// rustls takes messages of up to 64 KiB, and keeps their records until a message is whole.
const INCOMING_BYTES_MAX: usize = 128 << 10;

pub(crate) enum Side {
    Client(UnbufferedClientConnection),
    Server(UnbufferedServerConnection),
}

/// One end of a connection with TLS, before it has a socket.
pub struct Handshake {
    side: Side,
    incoming: Vec<u8>,
    /// Of the record that `incoming` ends in.
    missing_bytes: usize,
}

impl Handshake {
    pub(crate) fn new(side: Side) -> Self {
        Self { side, incoming: Vec::new(), missing_bytes: 0 }
    }

    fn common(&self) -> &CommonState {
        match &self.side {
            Side::Client(client) => client,
            Side::Server(server) => server,
        }
    }

    pub(crate) fn is_complete(&self) -> bool {
        !self.common().is_handshaking()
    }

    /// Takes at most the rest of one record, and returns how many bytes that were.
    pub(crate) fn push(&mut self, bytes: &[u8], output: &mut Vec<u8>) -> Result<usize, Error> {
        if self.missing_bytes == 0 {
            let Some(header) = bytes.first_chunk::<HEADER_BYTES>() else { return Ok(0) };
            self.missing_bytes = record_bytes(header);
        }
        let count = bytes.len().min(self.missing_bytes);
        self.missing_bytes -= count;
        self.incoming.extend_from_slice(&bytes[..count]);
        if self.incoming.len() > INCOMING_BYTES_MAX {
            return Err(Error::General("the handshake of the peer is too long".to_owned()));
        }
        self.advance(output).map(|()| count)
    }

    /// Appends what the peer has to get. After an error that is the alert with the reason.
    pub(crate) fn advance(&mut self, output: &mut Vec<u8>) -> Result<(), Error> {
        loop {
            match self.step(output) {
                Ok(true) => {}
                Ok(false) => return Ok(()),
                Err(error) => {
                    while self.common().wants_write() && self.step(output).is_ok() {}
                    return Err(error);
                }
            }
        }
    }

    fn step(&mut self, output: &mut Vec<u8>) -> Result<bool, Error> {
        let (discard, outcome) = match &mut self.side {
            Side::Client(client) => follow(client.process_tls_records(&mut self.incoming), output),
            Side::Server(server) => follow(server.process_tls_records(&mut self.incoming), output),
        };
        self.incoming.drain(..discard);
        outcome
    }

    /// With the certificates of the peer in DER, and the sending key of the records.
    pub(crate) fn finish(self) -> Result<(Records, Vec<Vec<u8>>, Secrets), Error> {
        let chain = self.common().peer_certificates().unwrap_or_default().iter().map(|certificate| certificate.to_vec()).collect();
        let (secrets, schedule) = match self.side {
            Side::Client(client) => client.dangerous_into_kernel_connection().map(|(secrets, rest)| (secrets, Schedule::Client(rest))),
            Side::Server(server) => server.dangerous_into_kernel_connection().map(|(secrets, rest)| (secrets, Schedule::Server(rest))),
        }?;
        Ok((Records::new(&secrets, schedule)?, chain, secrets.tx))
    }
}

/// Returns the bytes that rustls has used up, and whether it has more to do.
fn follow<Data>(UnbufferedStatus { discard, state }: UnbufferedStatus<Data>, output: &mut Vec<u8>) -> (usize, Result<bool, Error>) {
    let outcome = state.and_then(|state| match state {
        ConnectionState::EncodeTlsData(mut data) => {
            let begin = output.len();
            if let Err(EncodeError::InsufficientSize(size)) = data.encode(&mut []) {
                output.resize(begin + size.required_size, 0);
                data.encode(&mut output[begin..]).map_err(|error| Error::General(error.to_string()))?;
            }
            Ok(true)
        }
        ConnectionState::TransmitTlsData(data) => {
            data.done();
            Ok(true)
        }
        ConnectionState::BlockedHandshake | ConnectionState::WriteTraffic(_) => Ok(false),
        _ => Err(Error::HandshakeNotComplete),
    });
    (discard, outcome)
}
