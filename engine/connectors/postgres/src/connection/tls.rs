//! Encrypts a connection as libpq's `sslmode` says.

use std::sync::Arc;

use bytes::BytesMut;
use rainstorm_base::tls::{self, TrustStore, Verify};
use rainstorm_core::option::{OptionResult, OptionSpec, OptionType, Options};
use rainstorm_core::storage::Storage;
use rainstorm_core::{Result, secret};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};

use super::Socket;
use crate::error::{permanent, transient};

pub(crate) const SSL_MODE: OptionSpec = OptionSpec::new(
    "sslmode",
    OptionType::Choice(&["disable", "prefer", "require", "verify-ca", "verify-full"]),
    "Whether the connection is encrypted and the server's certificate is checked, as in libpq.",
)
.or("prefer");
pub(crate) const SSL_ROOT_CERTIFICATE: OptionSpec = OptionSpec::new(
    "sslrootcert",
    OptionType::String,
    "The trusted certificates: a PEM file on every node, or their text. Without it, those of the \
     system.",
);

/// The TLS settings of a table.
#[derive(Clone)]
pub(crate) struct Tls {
    mode: &'static str,
    trusted: Option<String>,
}

impl Tls {
    pub(crate) fn parse(options: &Options) -> OptionResult<Self> {
        let trusted = options.string(&SSL_ROOT_CERTIFICATE).map(str::to_owned);
        Ok(Self { mode: options.choice(&SSL_MODE)?.unwrap_or_default(), trusted })
    }

    /// Asks the server for TLS, and does the handshake.
    pub(super) async fn negotiate(
        &self,
        mut socket: TcpStream,
        host: &str,
        storage: &Storage,
    ) -> Result<Box<dyn Socket>> {
        if self.mode == "disable" {
            return Ok(Box::new(socket));
        }
        let mut request = BytesMut::new();
        postgres_protocol::message::frontend::ssl_request(&mut request);
        socket.write_all(&request).await.map_err(transient)?;
        match socket.read_u8().await.map_err(transient)? {
            b'S' => {}
            b'N' if self.mode == "prefer" => return Ok(Box::new(socket)),
            b'N' => {
                return Err(permanent(format!(
                    "the server has no TLS, but 'sslmode' is {}",
                    self.mode
                )));
            }
            _ => return Err(transient("the server does not answer as PostgreSQL does")),
        }
        let config = tls::client(self.verify(storage).await?, None).map_err(permanent)?;
        let name = ServerName::try_from(host.to_owned()).map_err(permanent)?;
        match TlsConnector::from(Arc::new(config)).connect(name, socket).await {
            Ok(socket) => Ok(Box::new(socket)),
            Err(error) if error.kind() == std::io::ErrorKind::InvalidData => {
                Err(permanent(format!("TLS failed: {error}; check 'sslmode' and 'sslrootcert'")))
            }
            Err(error) => Err(transient(error)),
        }
    }

    /// Returns what is checked of the server's certificate.
    async fn verify(&self, storage: &Storage) -> Result<Verify> {
        let trusted = match &self.trusted {
            None if !self.mode.starts_with("verify") => return Ok(Verify::Nothing),
            None => TrustStore::system(),
            Some(value) => {
                let value = secret::resolve(SSL_ROOT_CERTIFICATE.key, value, storage).await?;
                let read: Result<Vec<_>, _> = match value.expose() {
                    text if text.contains("-----BEGIN") => {
                        CertificateDer::pem_slice_iter(text.as_bytes()).collect()
                    }
                    path => CertificateDer::pem_file_iter(path).and_then(Iterator::collect),
                };
                let unreadable =
                    |error| permanent(format!("'sslrootcert' cannot be read: {error}"));
                TrustStore::new(read.map_err(unreadable)?)
            }
        };
        Ok(match self.mode {
            "verify-full" => Verify::IssuerAndName(trusted),
            _ => Verify::Issuer(trusted),
        })
    }
}
