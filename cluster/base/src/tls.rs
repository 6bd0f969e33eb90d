//! Builds the TLS configurations of all servers, and of the clients that take one from rustls.

use std::sync::Arc;

use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::crypto::{self, CryptoProvider, WebPkiSupportedAlgorithms};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::{
    self, CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, ServerConfig,
    SignatureScheme,
};

/// A chain of certificates, with the private key of the first.
pub type Identity = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

/// The certificates that one side of a connection trusts.
#[derive(Debug)]
pub struct TrustStore {
    certificates: Vec<CertificateDer<'static>>,
    /// The certificates that could be parsed.
    pub roots: RootCertStore,
}

impl TrustStore {
    /// Trusts these certificates.
    pub fn new(certificates: Vec<CertificateDer<'static>>) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates.iter().cloned());
        Self { certificates, roots }
    }

    /// Trusts the certificates of the system, or else those in the file that `SSL_CERT_FILE` names.
    pub fn system() -> Self {
        Self::new(rustls_native_certs::load_native_certs().certs)
    }
}

/// What a client checks of a server's certificate.
#[derive(Debug)]
pub enum Verify {
    /// Any certificate is accepted.
    Nothing,
    /// Its issuer must be trusted.
    Issuer(TrustStore),
    /// Its issuer must be trusted, and it must name the server.
    IssuerAndName(TrustStore),
}

#[expect(deprecated, reason = "ring is the only provider that is built")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(crypto::ring::default_provider())
}

/// Configures a server. With `clients`, each client needs a certificate that is trusted there.
///
/// # Errors
/// If the key does not belong to the certificate, or `clients` is empty.
pub fn server(
    (chain, key): Identity,
    clients: Option<TrustStore>,
) -> Result<ServerConfig, rustls::Error> {
    let verifier = match clients {
        Some(clients) => {
            WebPkiClientVerifier::builder_with_provider(clients.roots.into(), provider())
                .build()
                .map_err(|error| rustls::Error::General(error.to_string()))?
        }
        None => WebPkiClientVerifier::no_client_auth(),
    };
    ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain, key)
}

/// Configures a client, which shows `identity` to a server that asks for one.
///
/// # Errors
/// If the key does not belong to the certificate.
pub fn client(verify: Verify, identity: Option<Identity>) -> Result<ClientConfig, rustls::Error> {
    let provider = provider();
    let verifier = Verifier { verify, algorithms: provider.signature_verification_algorithms };
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    match identity {
        Some((chain, key)) => builder.with_client_auth_cert(chain, key),
        None => Ok(builder.with_no_client_auth()),
    }
}

/// Verifies a server as rustls does, but also accepts an authority's certificate that is itself
/// trusted, as OpenSSL and Java do. `openssl req -x509` makes such certificates.
#[derive(Debug)]
struct Verifier {
    verify: Verify,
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
        let (Verify::Issuer(trusted) | Verify::IssuerAndName(trusted)) = &self.verify else {
            return Ok(ServerCertVerified::assertion());
        };
        let parsed = ParsedCertificate::try_from(certificate)?;
        match verify_server_cert_signed_by_trust_anchor(
            &parsed,
            &trusted.roots,
            intermediates,
            now,
            self.algorithms.all,
        ) {
            // The dates are checked before the use as an authority, and have errors of their own.
            Err(rustls::Error::InvalidCertificate(CertificateError::Other(_)))
                if trusted.certificates.iter().any(|own| own.as_ref() == certificate.as_ref()) => {}
            verified => verified?,
        }
        if matches!(self.verify, Verify::IssuerAndName(_)) {
            verify_server_name(&parsed, name)?;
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
