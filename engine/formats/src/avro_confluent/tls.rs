//! The certificates with which a registry and its client identify themselves.

use std::collections::BTreeMap;
use std::sync::Arc;

use object_store::ObjectStoreExt;
use reqwest::{ClientBuilder, Identity};
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{WebPkiServerVerifier, verify_server_name};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    self, CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
};

use super::options::{CHAIN, KEY, KEYSTORE, Property, TRUSTED, TRUSTSTORE, URLS, USE_PEM};
use crate::option::OptionError;
use crate::storage::Storage;
use crate::{Error, Result};

/// Applies the trust store and the key store.
pub(super) async fn with_tls(
    builder: ClientBuilder,
    properties: &BTreeMap<String, Property>,
    storage: &Storage,
) -> Result<ClientBuilder> {
    let trusted = read_pem(properties, TRUSTSTORE, &[TRUSTED], storage).await?;
    let identity = read_pem(properties, KEYSTORE, &[KEY, CHAIN], storage).await?;
    let invalid_identity = |key: &str| {
        let problem = format!("needs an unencrypted key and its certificate in PEM: {USE_PEM}");
        OptionError::about(key, problem)
    };
    let Some((key, pem)) = trusted else {
        // Loading the system's certificates takes time.
        let has_tls = properties[URLS].value.to_lowercase().contains("https:");
        let builder = builder.tls_built_in_root_certs(has_tls);
        let Some((key, pem)) = identity else { return Ok(builder) };
        return Ok(builder.identity(Identity::from_pem(&pem).map_err(|_| invalid_identity(key))?));
    };
    let store = TrustStore::new(&pem)
        .ok_or_else(|| OptionError::about(key, format!("has no PEM certificate: {USE_PEM}")))?;
    let config = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| Error::Internal(error.to_string()))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(store));
    let config = match identity {
        None => config.with_no_client_auth(),
        Some((key, pem)) => (certificates(&pem).zip(PrivateKeyDer::from_pem_slice(&pem).ok()))
            .and_then(|(chain, private)| config.with_client_auth_cert(chain, private).ok())
            .ok_or_else(|| invalid_identity(key))?,
    };
    Ok(builder.use_preconfigured_tls(config))
}

#[expect(deprecated, reason = "reqwest uses ring too, and the other provider is not built")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

fn certificates(pem: &[u8]) -> Option<Vec<CertificateDer<'static>>> {
    CertificateDer::pem_slice_iter(pem).map(Result::ok).collect()
}

/// Verifies a server as rustls does, but also accepts an authority's certificate that is itself in
/// the store, as Java and OpenSSL do. `openssl req -x509` makes such certificates.
#[derive(Debug)]
struct TrustStore {
    certificates: Vec<CertificateDer<'static>>,
    verifier: Arc<WebPkiServerVerifier>,
}

impl TrustStore {
    fn new(pem: &[u8]) -> Option<Self> {
        let certificates = certificates(pem)?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates.iter().cloned());
        let builder = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider());
        Some(Self { certificates, verifier: builder.build().ok()? })
    }
}

impl ServerCertVerifier for TrustStore {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        match self.verifier.verify_server_cert(own, chain, name, ocsp_response, now) {
            // The dates are checked before the use as an authority, and have errors of their own.
            Err(rustls::Error::InvalidCertificate(CertificateError::Other(_)))
                if self.certificates.iter().any(|it| it.as_ref() == own.as_ref()) =>
            {
                verify_server_name(&ParsedCertificate::try_from(own)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.verifier.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.verifier.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}

/// Returns the content of the file that the property `location` names, or else the properties
/// `inline` joined, with the key of the option.
async fn read_pem<'a>(
    properties: &'a BTreeMap<String, Property>,
    location: &str,
    inline: &[&str],
    storage: &Storage,
) -> Result<Option<(&'a str, Vec<u8>)>> {
    let Some(Property { key, value }) = properties.get(location) else {
        let parts: Vec<_> = inline.iter().filter_map(|name| properties.get(*name)).collect();
        let texts: Vec<_> = parts.iter().flat_map(|it| it.value.lines().map(str::trim)).collect();
        return Ok(parts.first().map(|&first| (first.key.as_str(), texts.join("\n").into_bytes())));
    };
    let url = if value.contains("://") { value.clone() } else { format!("file://{value}") };
    let (store, path) = storage.resolve(&url)?;
    let content = async { store.get(&path).await?.bytes().await }.await;
    let content = content.map_err(|it| Error::storage(format!("read the file of '{key}'"), it))?;
    Ok(Some((key, content.to_vec())))
}
