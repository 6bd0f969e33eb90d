//! SCRAM-SHA-256 (RFC 5802 and RFC 7677), without channel binding.

use std::fmt;
use std::num::NonZero;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use rainstorm_core::{Error, Result};
use ring::rand::SystemRandom;
use ring::{digest, hmac, pbkdf2};

pub const MECHANISM: &str = "SCRAM-SHA-256";
/// The number of iterations and the length of a salt are PostgreSQL's.
const ITERATIONS: NonZero<u32> = NonZero::new(4096).expect("not zero");
const SALT_BYTES: usize = 16;
/// The most iterations of a verifier that a client has made. A master may have to compute them.
pub(super) const ITERATIONS_MAX: u32 = 100_000;

type Key = [u8; digest::SHA256_OUTPUT_LEN];

/// Returns random bytes that are fit for secrets.
pub fn random() -> Result<[u8; SALT_BYTES]> {
    let bytes = ring::rand::generate(&SystemRandom::new()).map(ring::rand::Random::expose);
    bytes.map_err(|_| Error::Internal("the system supplies no random numbers".to_owned()))
}

fn sign(key: &[u8], message: &str) -> Key {
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), message.as_bytes());
    std::array::from_fn(|index| tag.as_ref()[index])
}

fn hash(key: &Key) -> Key {
    let hash = digest::digest(&digest::SHA256, key);
    std::array::from_fn(|index| hash.as_ref()[index])
}

/// Compares all bytes, so that the time reveals nothing.
fn are_equal(one: &Key, other: &Key) -> bool {
    one.iter().zip(other).fold(0, |difference, (a, b)| difference | (a ^ b)) == 0
}

fn decode_key(text: &str) -> Option<Key> {
    BASE64.decode(text).ok()?.try_into().ok()
}

/// What is stored in place of a password. It is displayed as PostgreSQL stores it.
pub struct Verifier {
    iterations: NonZero<u32>,
    salt: Vec<u8>,
    stored_key: Key,
    server_key: Key,
}

impl Verifier {
    /// Hashes a password, which takes milliseconds.
    pub(crate) fn of(password: &str, salt: &[u8]) -> Self {
        Self::with_iterations(password, salt, ITERATIONS)
    }

    /// Returns whether this is the verifier of a password, which takes milliseconds.
    pub fn matches(&self, password: &str) -> bool {
        let claimed = Self::with_iterations(password, &self.salt, self.iterations);
        are_equal(&claimed.stored_key, &self.stored_key)
    }

    fn with_iterations(password: &str, salt: &[u8], iterations: NonZero<u32>) -> Self {
        // As in PostgreSQL, a password that SASLprep refuses is used as it is.
        let password = stringprep::saslprep(password).unwrap_or(password.into());
        let (algorithm, mut salted) = (pbkdf2::PBKDF2_HMAC_SHA256, Key::default());
        pbkdf2::derive(algorithm, iterations, salt, password.as_bytes(), &mut salted);
        Self {
            iterations,
            salt: salt.to_vec(),
            stored_key: hash(&sign(&salted, "Client Key")),
            server_key: sign(&salted, "Server Key"),
        }
    }

    /// Returns a verifier that no password matches. Its salt is always the same for one name, so a
    /// login does not reveal whether the user exists.
    pub(crate) fn decoy(secret: &str, name: &str) -> Self {
        let salt = sign(secret.as_bytes(), name)[..SALT_BYTES].to_vec();
        let (stored_key, server_key) = Default::default();
        Self { iterations: ITERATIONS, salt, stored_key, server_key }
    }

    /// Parses `SCRAM-SHA-256$ITERATIONS:SALT$STORED_KEY:SERVER_KEY`.
    pub fn parse(text: &str) -> Option<Self> {
        let (costs, keys) = text.strip_prefix(MECHANISM)?.strip_prefix('$')?.split_once('$')?;
        let ((iterations, salt), (stored, server)) =
            costs.split_once(':').zip(keys.split_once(':'))?;
        Some(Self {
            iterations: iterations
                .parse()
                .ok()
                .filter(|it: &NonZero<u32>| it.get() <= ITERATIONS_MAX)?,
            salt: BASE64.decode(salt).ok()?,
            stored_key: decode_key(stored)?,
            server_key: decode_key(server)?,
        })
    }
}

impl fmt::Display for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [salt, stored, server] =
            [&self.salt[..], &self.stored_key, &self.server_key].map(|it| BASE64.encode(it));
        write!(f, "{MECHANISM}${}:{salt}${stored}:{server}", self.iterations)
    }
}

/// A login after the client's first message.
pub struct Exchange {
    verifier: Verifier,
    /// The client's first message without its header.
    greeting: String,
    /// The server's first message.
    pub challenge: String,
    /// What the client's final message must begin with: its header and the nonce.
    echo: String,
}

impl Exchange {
    /// Reads the client's first message. Returns `None` if it is malformed, or demands channel
    /// binding or an extension. `nonce` must be random.
    pub fn begin(verifier: Verifier, message: &str, nonce: &[u8]) -> Option<Self> {
        let (header, greeting) = message.split_at_checked(3)?;
        let mut attributes = greeting.split(',');
        // The user is the one in the startup message.
        attributes.next()?.strip_prefix("n=").filter(|_| matches!(header, "n,," | "y,,"))?;
        let nonce = attributes.next()?.strip_prefix("r=")?.to_owned() + &BASE64.encode(nonce);
        let (salt, iterations) = (BASE64.encode(&verifier.salt), verifier.iterations);
        Some(Self {
            verifier,
            greeting: greeting.to_owned(),
            challenge: format!("r={nonce},s={salt},i={iterations}"),
            echo: format!("c={},r={nonce}", BASE64.encode(header)),
        })
    }

    /// Returns the server's final message if the client's final message proves the password.
    pub fn finish(&self, message: &str) -> Option<String> {
        let (echo, proof) = message.rsplit_once(",p=").filter(|(echo, _)| *echo == self.echo)?;
        let Verifier { stored_key, server_key, .. } = &self.verifier;
        let transcript = format!("{},{},{echo}", self.greeting, self.challenge);
        let (proof, signature) = (decode_key(proof)?, sign(stored_key, &transcript));
        let claimed = hash(&std::array::from_fn(|index| proof[index] ^ signature[index]));
        are_equal(&claimed, stored_key)
            .then(|| format!("v={}", BASE64.encode(sign(server_key, &transcript))))
    }
}
