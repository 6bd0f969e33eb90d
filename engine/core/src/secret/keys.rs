//! The operator's keys, with which stored secrets are encrypted by AES-256-GCM.

use std::path::Path;
use std::sync::{Arc, OnceLock};

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Salt};
use ring::rand::{SystemRandom, generate};

use crate::{Error, Result};

/// The fewest characters of a key. It is not stretched, so it must be random and not a password.
const KEY_LENGTH_MIN: usize = 32;

static OF_PROCESS: OnceLock<SecretKeys> = OnceLock::new();

/// A list of keys. The first encrypts, and all decrypt. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct SecretKeys(Arc<[LessSafeKey]>);

impl SecretKeys {
    /// Reads a file with one key on each line.
    ///
    /// # Errors
    /// `Invalid` if it cannot be read, has no key, or has one that is too short.
    pub fn read(file: &Path) -> Result<Self> {
        let refused = |reason: String| {
            Error::Invalid(format!("cannot read the key for secrets {}: {reason}", file.display()))
        };
        let text = std::fs::read_to_string(file).map_err(|error| refused(error.to_string()))?;
        Self::parse(&text).ok_or_else(|| {
            refused(format!("each line must be a key of at least {KEY_LENGTH_MIN} characters; `rainstorm key` prints one"))
        })
    }

    fn parse(text: &str) -> Option<Self> {
        let key = |line: &str| {
            let secret = Salt::new(HKDF_SHA256, b"rainstorm secrets").extract(line.as_bytes());
            let derived =
                secret.expand(&[], &AES_256_GCM).ok().filter(|_| line.len() >= KEY_LENGTH_MIN)?;
            Some(LessSafeKey::new(UnboundKey::from(derived)))
        };
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        lines.map(key).collect::<Option<_>>().map(Self).filter(|keys| !keys.is_empty())
    }

    /// Makes them the keys of this process. Only the first call has an effect.
    pub fn install(self) {
        OF_PROCESS.get_or_init(|| self);
    }

    /// Returns the keys of this process.
    #[must_use]
    pub fn installed() -> Self {
        OF_PROCESS.get().cloned().unwrap_or_default()
    }

    /// Returns whether there is no key, so that secrets are stored as plain text.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the nonce and the encrypted value in hexadecimal, or `None` without a key. The name is
    /// authenticated, so that one secret cannot pass for another.
    pub(super) fn encrypt(&self, name: &str, value: &str) -> Result<Option<String>> {
        let Some(key) = self.0.first() else { return Ok(None) };
        let failed = |_| Error::Internal(format!("cannot encrypt secret '{name}'"));
        let nonce: [u8; NONCE_LEN] = generate(&SystemRandom::new()).map_err(failed)?.expose();
        let mut bytes = value.as_bytes().to_vec();
        key.seal_in_place_append_tag(
            Nonce::assume_unique_for_key(nonce),
            Aad::from(name),
            &mut bytes,
        )
        .map_err(failed)?;
        Ok(Some(hex::encode([&nonce[..], &bytes].concat())))
    }

    /// Returns the value, and whether the first key has encrypted it.
    pub(super) fn decrypt(&self, name: &str, encrypted: &str) -> Option<(String, bool)> {
        let bytes = hex::decode(encrypted).ok()?;
        let (nonce, sealed) = bytes.split_first_chunk()?;
        self.0.iter().enumerate().find_map(|(index, key)| {
            let mut sealed = sealed.to_vec();
            let value = key.open_in_place(
                Nonce::assume_unique_for_key(*nonce),
                Aad::from(name),
                &mut sealed,
            );
            Some((String::from_utf8(value.ok()?.to_vec()).ok()?, index == 0))
        })
    }
}
