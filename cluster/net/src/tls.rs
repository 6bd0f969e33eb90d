//! Ordinary TLS for listeners whose clients do not have the cluster key.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rainstorm_base::tls::{self, TrustStore};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tonic::transport::ClientTlsConfig;

/// A file that does not hold a usable certificate or key.
#[derive(Debug, thiserror::Error)]
#[error("cannot use {} as {expected}: {reason}", file.display())]
pub struct TlsError {
    file: PathBuf,
    expected: &'static str,
    reason: String,
}

/// A server's certificate with its private key. Cheap to clone.
#[derive(Clone)]
pub struct ServerTls(TlsAcceptor);

impl fmt::Debug for ServerTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ServerTls")
    }
}

impl ServerTls {
    /// Reads a chain of certificates and its private key from PEM files.
    ///
    /// # Errors
    /// If a file cannot be read, or the two do not belong together.
    pub fn read(certificate_file: &Path, key_file: &Path) -> Result<Self, TlsError> {
        let failed = |file: &Path, expected, reason: &dyn fmt::Display| TlsError {
            file: file.to_owned(),
            expected,
            reason: reason.to_string(),
        };
        let bad_chain =
            |reason: &dyn fmt::Display| failed(certificate_file, "a TLS certificate", reason);
        let bad_key =
            |reason: &dyn fmt::Display| failed(key_file, "the key of the TLS certificate", reason);
        let chain = CertificateDer::pem_file_iter(certificate_file).and_then(Iterator::collect);
        let chain: Vec<_> = chain.map_err(|error| bad_chain(&error))?;
        if chain.is_empty() {
            return Err(bad_chain(&"it has no certificate in the PEM format"));
        }
        let key = PrivateKeyDer::from_pem_file(key_file).map_err(|error| bad_key(&error))?;
        let config = tls::server((chain, key), None).map_err(|error| bad_key(&error))?;
        Ok(Self(Arc::new(config).into()))
    }

    /// Returns a copy that offers HTTP/2, as gRPC requires, and HTTP/1.1.
    #[must_use]
    pub fn for_http(&self) -> Self {
        let mut config = ServerConfig::clone(self.0.config());
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Self(Arc::new(config).into())
    }

    /// Performs the server's side of the handshake.
    ///
    /// # Errors
    /// If it fails.
    pub async fn accept(
        &self,
        socket: TcpStream,
    ) -> io::Result<impl AsyncRead + AsyncWrite + Send + Sync + Unpin + use<>> {
        self.0.accept(socket).await
    }
}

/// Returns the client's side. It trusts the certificates of the system, or else those in the file
/// that `SSL_CERT_FILE` names.
#[must_use]
pub fn client_config() -> ClientTlsConfig {
    ClientTlsConfig::new().trust_anchors(TrustStore::system().roots.roots)
}
