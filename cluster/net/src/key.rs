//! The secret key shared by the nodes of a cluster and their clients.
//!
//! Having the key is the only credential. Connections use mutual TLS with a certificate derived
//! from the key, and gossip is encrypted with derived keys. Without a key, nodes listen only on the
//! loopback address and send plaintext.

use std::fmt::{self, Write as _};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rainstorm_base::tls::{self, TrustStore, Verify};
use rcgen::{CertificateParams, DnType, KeyPair, PKCS_ED25519, SerialNumber};
use ring::aead::{CHACHA20_POLY1305, LessSafeKey, UnboundKey};
use ring::rand::{SecureRandom as _, SystemRandom};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::pem::{self, PemObject as _};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::{TlsAcceptor, TlsConnector};
use tonic::transport::{Certificate, ClientTlsConfig, Identity};

/// The name of the protocol of links in a TLS handshake.
pub(crate) const LINK_PROTOCOL: &[u8] = b"rainstorm-link/1";
const SECRET_BYTES: usize = 32;
/// The subject name of the certificate.
const CERTIFICATE_NAME: &str = "rainstorm";
/// The PKCS #8 prefix of an Ed25519 private key (RFC 8410).
const PKCS8_HEAD: [u8; 16] = [48, 46, 2, 1, 0, 48, 5, 6, 3, 43, 101, 112, 4, 34, 4, 32];

/// An error in reading or generating a cluster key.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    /// The file cannot be read.
    #[error("cannot read cluster key {}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// The file does not contain a key.
    #[error("{} does not contain a cluster key; generate one with `rainstorm key`", path.display())]
    NoKey {
        /// The file.
        path: PathBuf,
    },
    /// Random number generation or certificate creation failed.
    #[error("cannot create a cluster key: {0}")]
    Crypto(String),
}

/// A cluster's key. Cheap to clone.
#[derive(Clone)]
pub struct ClusterKey(Arc<Inner>);

struct Inner {
    file: PathBuf,
    secret: [u8; SECRET_BYTES],
    certificate: String,
    private: String,
}

impl fmt::Debug for ClusterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterKey(…)")
    }
}

impl ClusterKey {
    /// Generates a new key, as a hexadecimal string.
    ///
    /// # Errors
    /// `Crypto`.
    pub fn generate() -> Result<String, KeyError> {
        let mut secret = [0; SECRET_BYTES];
        let filled = SystemRandom::new().fill(&mut secret);
        filled.map_err(|_| {
            KeyError::Crypto("the system's random number generator failed".to_owned())
        })?;
        Ok(secret.iter().fold(String::new(), |mut text, byte| {
            let _ = write!(text, "{byte:02x}");
            text
        }))
    }

    /// Reads the key in a file.
    ///
    /// # Errors
    /// See [`KeyError`].
    pub fn read(path: &Path) -> Result<Self, KeyError> {
        let failed = |source| KeyError::Io { path: path.to_owned(), source };
        let text = std::fs::read_to_string(path).map_err(failed)?;
        let secret = parse(text.trim()).ok_or_else(|| KeyError::NoKey { path: path.to_owned() })?;
        Self::new(path, secret).map_err(|error| KeyError::Crypto(error.to_string()))
    }

    /// Derives the certificate, which is the same on every node.
    fn new(file: &Path, secret: [u8; SECRET_BYTES]) -> Result<Self, rcgen::Error> {
        let private = blake3::derive_key("rainstorm 2026 certificate", &secret);
        let private = [PKCS8_HEAD.as_slice(), &private].concat();
        let private = KeyPair::from_pkcs8_der_and_sign_algo(&private.into(), &PKCS_ED25519)?;
        let mut params = CertificateParams::new([CERTIFICATE_NAME.to_owned()])?;
        params.distinguished_name.push(DnType::CommonName, CERTIFICATE_NAME);
        params.serial_number = Some(SerialNumber::from(1));
        let certificate = params.self_signed(&private)?.pem();
        let (file, private) = (file.to_owned(), private.serialize_pem());
        Ok(Self(Arc::new(Inner { file, secret, certificate, private })))
    }

    /// Returns the file that it was read from.
    #[must_use]
    pub fn file(&self) -> &Path {
        &self.0.file
    }

    /// Returns whether accounts other than its owner may read the file.
    #[must_use]
    pub fn is_exposed(&self) -> bool {
        std::fs::metadata(self.file()).is_ok_and(|file| file.permissions().mode() & 0o044 != 0)
    }

    fn identity(&self) -> Identity {
        Identity::from_pem(&self.0.certificate, &self.0.private)
    }

    /// Returns the server side of mutual TLS, which requires clients to have the same key.
    ///
    /// # Errors
    /// `Crypto`.
    pub fn tls_acceptor(&self) -> Result<TlsAcceptor, KeyError> {
        let failed = |error: &dyn std::error::Error| KeyError::Crypto(error.to_string());
        let (identity, clients) = self.decoded().map_err(|error| failed(&error))?;
        let mut server = tls::server(identity, Some(clients)).map_err(|error| failed(&error))?;
        server.alpn_protocols = vec![b"h2".to_vec(), LINK_PROTOCOL.to_vec()];
        Ok(TlsAcceptor::from(Arc::new(server)))
    }

    /// Returns the certificate with its private key, and a store that trusts only that certificate.
    fn decoded(&self) -> Result<(tls::Identity, TrustStore), pem::Error> {
        let certificate = CertificateDer::from_pem_slice(self.0.certificate.as_bytes())?;
        let private = PrivateKeyDer::from_pem_slice(self.0.private.as_bytes())?;
        Ok(((vec![certificate.clone()], private), TrustStore::new(vec![certificate])))
    }

    /// Performs the client's handshake of a link.
    pub(crate) async fn connect_link(&self, socket: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let (identity, servers) = self.decoded().map_err(io::Error::other)?;
        let client = tls::client(Verify::IssuerAndName(servers), Some(identity));
        let mut client = client.map_err(io::Error::other)?;
        client.alpn_protocols = vec![LINK_PROTOCOL.to_vec()];
        let name = CERTIFICATE_NAME.try_into().map_err(io::Error::other)?;
        TlsConnector::from(Arc::new(client)).connect(name, socket).await
    }

    /// Returns the client side of mutual TLS.
    pub(crate) fn tls_client_config(&self) -> ClientTlsConfig {
        ClientTlsConfig::new()
            .identity(self.identity())
            .ca_certificate(Certificate::from_pem(&self.0.certificate))
            .domain_name(CERTIFICATE_NAME)
    }

    /// Derives the key that encrypts the gossip packets of one sender.
    ///
    /// # Panics
    /// Never: the derived key has the length that the cipher requires.
    pub fn gossip_key(&self, sender: &[u8]) -> LessSafeKey {
        let material = [self.0.secret.as_slice(), sender].concat();
        let key = blake3::derive_key("rainstorm 2026 gossip", &material);
        let key = UnboundKey::new(&CHACHA20_POLY1305, &key);
        LessSafeKey::new(key.expect("a key of 32 bytes"))
    }
}

fn parse(text: &str) -> Option<[u8; SECRET_BYTES]> {
    let mut secret = [0; SECRET_BYTES];
    if text.len() != 2 * SECRET_BYTES || !text.is_ascii() {
        return None;
    }
    for (place, byte) in secret.iter_mut().enumerate() {
        *byte = u8::from_str_radix(&text[2 * place..2 * place + 2], 16).ok()?;
    }
    Some(secret)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_certificate_depends_only_on_the_key() {
        let key = || ClusterKey::generate().expect("a key");
        let (one, other) = (key(), key());
        let certificate = |text: &str| {
            let key = ClusterKey::new(Path::new("key"), parse(text).expect("a key"))
                .expect("a certificate");
            key.0.certificate.clone()
        };
        assert_eq!(certificate(&one), certificate(&one));
        assert_ne!(certificate(&one), certificate(&other));
        assert_eq!(parse("abc"), None);
        assert_eq!(parse(&"g".repeat(64)), None);
    }
}
