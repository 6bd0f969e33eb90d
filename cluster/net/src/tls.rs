//! Ordinary TLS for listeners whose clients do not have the cluster key.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use rainstorm_base::sync::lock;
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

/// A server's certificate with its private key, which follow their files. Cheap to clone.
#[derive(Clone)]
pub struct ServerTls {
    files: Arc<Files>,
    /// The protocols that it offers with ALPN.
    protocols: &'static [&'static [u8]],
}

struct Files {
    certificate: PathBuf,
    key: PathBuf,
    latest: Mutex<Latest>,
}

struct Latest {
    /// The versions of the files that were last read, whether or not they were usable.
    versions: [Option<Version>; 2],
    config: ServerConfig,
}

/// A file's time of modification and its size.
type Version = (SystemTime, u64);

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
        let versions = [certificate_file, key_file].map(version_of);
        let latest =
            Mutex::new(Latest { versions, config: config_of(certificate_file, key_file)? });
        let files = Files { certificate: certificate_file.into(), key: key_file.into(), latest };
        Ok(Self { files: Arc::new(files), protocols: &[] })
    }

    /// Returns a copy that offers HTTP/2, as gRPC requires, and HTTP/1.1.
    #[must_use]
    pub fn for_http(&self) -> Self {
        Self { protocols: &[b"h2", b"http/1.1"], ..self.clone() }
    }

    /// Performs the server's side of the handshake.
    ///
    /// # Errors
    /// If it fails.
    pub async fn accept(
        &self,
        socket: TcpStream,
    ) -> io::Result<impl AsyncRead + AsyncWrite + Send + Sync + Unpin + use<>> {
        let mut config = self.files.config();
        config.alpn_protocols = self.protocols.iter().map(|name| name.to_vec()).collect();
        TlsAcceptor::from(Arc::new(config)).accept(socket).await
    }
}

impl Files {
    /// Returns the last usable configuration, after reading the files again if they have changed.
    fn config(&self) -> ServerConfig {
        let mut latest = lock(&self.latest);
        let versions = [&*self.certificate, &*self.key].map(version_of);
        if std::mem::replace(&mut latest.versions, versions) != versions {
            match config_of(&self.certificate, &self.key) {
                Ok(config) => {
                    latest.config = config;
                    tracing::info!("the TLS certificate was reloaded");
                }
                Err(error) => tracing::warn!(%error, "the previous TLS certificate stays in use"),
            }
        }
        latest.config.clone()
    }
}

fn version_of(file: &Path) -> Option<Version> {
    let metadata = file.metadata().ok()?;
    Some((metadata.modified().ok()?, metadata.len()))
}

fn config_of(certificate_file: &Path, key_file: &Path) -> Result<ServerConfig, TlsError> {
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
    tls::server((chain, key), None).map_err(|error| bad_key(&error))
}

/// Returns the client's side. It trusts the certificates of the system, or else those in the file
/// that `SSL_CERT_FILE` names.
#[must_use]
pub fn client_config() -> ClientTlsConfig {
    ClientTlsConfig::new().trust_anchors(TrustStore::system().roots.roots)
}
