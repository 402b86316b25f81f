//! The configuration of TLS 1.3 for both ends of a connection.
//!
//! The handshake proves that the peer has the key of its certificate. The owner of the session
//! decides whether it trusts that certificate, so that a rejection can name its reason.
//! Invariant: no session is resumed. Every peer proves its key on every connection.

use crate::handshake::{Handshake, Side};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, UnbufferedClientConnection};
use rustls::crypto::ring::{self, cipher_suite};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, UnbufferedServerConnection};
use rustls::version::TLS13;
use rustls::{ClientConfig, ServerConfig};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

const PROTOCOL: &[u8] = b"h2";

/// Texts in PEM.
pub struct Credentials<'a> {
    pub key: &'a str,
    /// The own certificate comes first.
    pub chain: &'a str,
}

impl Credentials<'_> {
    fn parse(&self) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), Error> {
        let damaged = |_| Error::General("the key or the certificate is not in PEM".to_owned());
        let chain = CertificateDer::pem_slice_iter(self.chain.as_bytes()).collect::<Result<_, _>>().map_err(damaged)?;
        Ok((chain, PrivateKeyDer::from_pem_slice(self.key.as_bytes()).map_err(damaged)?))
    }
}

/// The fastest cipher comes first. It is as strong as the keys of the curve P-256.
#[allow(deprecated, reason = "ring has no post-quantum key exchange; docs/adr/0009 accepts that")]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    let cipher_suites =
        vec![cipher_suite::TLS13_AES_128_GCM_SHA256, cipher_suite::TLS13_AES_256_GCM_SHA384, cipher_suite::TLS13_CHACHA20_POLY1305_SHA256];
    Arc::new(CryptoProvider { cipher_suites, ..ring::default_provider() })
}

/// A client may come without a certificate, because a machine that enrols has none.
pub fn tls_server(credentials: &Credentials) -> Result<Handshake, Error> {
    Ok(Handshake::new(Side::Server(UnbufferedServerConnection::new(Arc::new(server_config(credentials)?))?)))
}

pub fn tls_client(credentials: Option<&Credentials>) -> Result<Handshake, Error> {
    Ok(Handshake::new(Side::Client(UnbufferedClientConnection::new(Arc::new(client_config(credentials, provider())?), no_name())?)))
}

/// Certificates name nodes and not hosts, so the client asks for no name.
pub(crate) fn no_name() -> ServerName<'static> {
    IpAddr::from(Ipv4Addr::UNSPECIFIED).into()
}

pub(crate) fn server_config(credentials: &Credentials) -> Result<ServerConfig, Error> {
    let provider = provider();
    let proof = Arc::new(KeyProof(provider.signature_verification_algorithms));
    let (chain, key) = credentials.parse()?;
    let builder = ServerConfig::builder_with_provider(provider).with_protocol_versions(&[&TLS13])?;
    let mut config = builder.with_client_cert_verifier(proof).with_single_cert(chain, key)?;
    config.alpn_protocols = vec![PROTOCOL.to_vec()];
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config.enable_secret_extraction = true;
    Ok(config)
}

pub(crate) fn client_config(credentials: Option<&Credentials>, provider: Arc<CryptoProvider>) -> Result<ClientConfig, Error> {
    let proof = Arc::new(KeyProof(provider.signature_verification_algorithms));
    let builder = ClientConfig::builder_with_provider(provider).with_protocol_versions(&[&TLS13])?;
    let builder = builder.dangerous().with_custom_certificate_verifier(proof);
    let mut config = match credentials.map(Credentials::parse).transpose()? {
        Some((chain, key)) => builder.with_client_auth_cert(chain, key)?,
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![PROTOCOL.to_vec()];
    config.resumption = Resumption::disabled();
    config.enable_secret_extraction = true;
    Ok(config)
}

/// Verifies the signature of the handshake with the certificate of the peer.
#[derive(Debug)]
struct KeyProof(WebPkiSupportedAlgorithms);

type Verdict = Result<HandshakeSignatureValid, Error>;

fn too_old() -> Verdict {
    Err(Error::General("TLS 1.2 is not accepted".to_owned()))
}

impl ServerCertVerifier for KeyProof {
    fn verify_server_cert(
        &self,
        _: &CertificateDer,
        _: &[CertificateDer],
        _: &ServerName,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(&self, _: &[u8], _: &CertificateDer, _: &DigitallySignedStruct) -> Verdict {
        too_old()
    }

    fn verify_tls13_signature(&self, message: &[u8], certificate: &CertificateDer, signature: &DigitallySignedStruct) -> Verdict {
        verify_tls13_signature(message, certificate, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}

impl ClientCertVerifier for KeyProof {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(&self, _: &CertificateDer, _: &[CertificateDer], _: UnixTime) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(&self, _: &[u8], _: &CertificateDer, _: &DigitallySignedStruct) -> Verdict {
        too_old()
    }

    fn verify_tls13_signature(&self, message: &[u8], certificate: &CertificateDer, signature: &DigitallySignedStruct) -> Verdict {
        verify_tls13_signature(message, certificate, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
