//! Encrypts a connection as libpq's `sslmode` says.

use std::sync::Arc;

use bytes::BytesMut;
use rainstorm_engine::option::{OptionResult, OptionSpec, OptionType, Options};
use rainstorm_engine::storage::Storage;
use rainstorm_engine::{Result, secret};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::crypto::{self, WebPkiSupportedAlgorithms};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    self, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
};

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
        #[expect(deprecated, reason = "connections to others are made by the same provider")]
        let provider = Arc::new(crypto::ring::default_provider());
        let verifier = Verifier {
            trusted: self.trusted(storage).await?,
            checks_name: self.mode == "verify-full",
            algorithms: provider.signature_verification_algorithms,
        };
        let config =
            ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let config = config
            .map_err(permanent)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let name = ServerName::try_from(host.to_owned()).map_err(permanent)?;
        match TlsConnector::from(Arc::new(config.with_no_client_auth())).connect(name, socket).await
        {
            Ok(socket) => Ok(Box::new(socket)),
            Err(error) if error.kind() == std::io::ErrorKind::InvalidData => {
                Err(permanent(format!("TLS failed: {error}; check 'sslmode' and 'sslrootcert'")))
            }
            Err(error) => Err(transient(error)),
        }
    }

    /// Returns the trusted certificates, unless any certificate is accepted.
    async fn trusted(&self, storage: &Storage) -> Result<Option<Vec<CertificateDer<'static>>>> {
        let certificates = match &self.trusted {
            None if !self.mode.starts_with("verify") => return Ok(None),
            None => rustls_native_certs::load_native_certs().certs,
            Some(value) => {
                let value = secret::resolve(SSL_ROOT_CERTIFICATE.key, value, storage).await?;
                let read: Result<Vec<_>, _> = match value.expose() {
                    text if text.contains("-----BEGIN") => {
                        CertificateDer::pem_slice_iter(text.as_bytes()).collect()
                    }
                    path => CertificateDer::pem_file_iter(path).and_then(Iterator::collect),
                };
                read.map_err(|error| permanent(format!("'sslrootcert' cannot be read: {error}")))?
            }
        };
        Ok(Some(certificates))
    }
}

#[derive(Debug)]
struct Verifier {
    trusted: Option<Vec<CertificateDer<'static>>>,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if let Some(trusted) = &self.trusted {
            let (parsed, mut roots) =
                (ParsedCertificate::try_from(certificate)?, RootCertStore::empty());
            roots.add_parsable_certificates(trusted.iter().cloned());
            match verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &roots,
                intermediates,
                now,
                self.algorithms.all,
            ) {
                // As libpq does, accept an authority's certificate that is itself trusted. Its dates
                // are checked before that use, and have errors of their own.
                Err(rustls::Error::InvalidCertificate(rustls::CertificateError::Other(_)))
                    if trusted.iter().any(|it| it.as_ref() == certificate.as_ref()) => {}
                verified => verified?,
            }
            if self.checks_name {
                verify_server_name(&parsed, name)?;
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
