//! The options that add server-side encryption and checksums to writes.

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};

use crate::option::OptionSpec;
use crate::option::OptionType::{Choice, String as Text};

/// Its name and values are those of Flink's native S3 file system.
pub(super) const ENCRYPTION: OptionSpec = OptionSpec::new(
    "s3.sse.type",
    Choice(&["none", "sse-s3", "sse-kms", "aes256", "aws:kms"]),
    "The server-side encryption that writes ask for. By default it is \
     `AWS_SERVER_SIDE_ENCRYPTION`, or else the bucket's.",
);
pub(super) const KMS_KEY: OptionSpec = OptionSpec::new(
    "s3.sse.kms.key-id",
    Text,
    "The id, ARN or alias of the KMS key. It implies `sse-kms`. By default it is \
     `AWS_SSE_KMS_KEY_ID`.",
);
pub(super) const CHECKSUM: OptionSpec = OptionSpec::new(
    "s3.checksum-algorithm",
    Choice(&["sha256"]),
    "The checksum to send with each write. By default one is sent if the bucket requires it.",
);

/// What is sent with each write.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Writes {
    encryption: Encryption,
    has_checksums: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Encryption {
    /// The bucket's default applies.
    Default,
    S3,
    /// Without a key, the service uses the one that it manages.
    Kms(Option<String>),
    /// Two layers of encryption with KMS. Only a catalog asks for it.
    DualKms(Option<String>),
    /// The key itself, in Base64. Only a catalog asks for it.
    Customer(String),
}

impl Writes {
    /// Reads the options. The type and the key come both from options or both from variables.
    pub(super) fn new(
        option: impl Fn(&str) -> Option<String>,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, String> {
        let (kind, key) = match (option(ENCRYPTION.key), option(KMS_KEY.key)) {
            (None, None) => {
                (variable("AWS_SERVER_SIDE_ENCRYPTION"), variable("AWS_SSE_KMS_KEY_ID"))
            }
            given => given,
        };
        let has_checksums = match option(CHECKSUM.key) {
            Some(name) if !name.eq_ignore_ascii_case("sha256") => {
                return Err(format!("invalid '{}' '{name}': expected sha256", CHECKSUM.key));
            }
            name => name.is_some(),
        };
        Ok(Self { encryption: Encryption::new(kind.as_deref(), key)?, has_checksums })
    }

    pub(super) fn add_to(&self, mut builder: AmazonS3Builder) -> AmazonS3Builder {
        if self.has_checksums {
            builder = builder.with_checksum_algorithm(Checksum::SHA256);
        }
        let kind = match &self.encryption {
            Encryption::Default => return builder,
            Encryption::Kms(Some(key)) => return builder.with_sse_kms_encryption(key),
            Encryption::DualKms(Some(key)) => return builder.with_dsse_kms_encryption(key),
            Encryption::Customer(key) => return builder.with_ssec_encryption(key),
            Encryption::DualKms(None) => "aws:kms:dsse",
            Encryption::Kms(None) => "aws:kms",
            Encryption::S3 => "AES256",
        };
        // The type of this key is not exported, so the key can only be parsed.
        let key: AmazonS3ConfigKey =
            "aws_server_side_encryption".parse().expect("object_store has this key");
        builder.with_config(key, kind)
    }
}

impl Encryption {
    fn new(kind: Option<&str>, key: Option<String>) -> Result<Self, String> {
        // The client panics on a value that cannot be signed.
        if key.as_ref().is_some_and(|key| !key.bytes().all(|byte| byte.is_ascii_graphic())) {
            return Err(format!("'{}' has a space or a character that is not ASCII", KMS_KEY.key));
        }
        match (kind.map(str::to_ascii_lowercase).as_deref(), key) {
            (None | Some("none"), None) => Ok(Self::Default),
            (Some("sse-s3" | "aes256"), None) => Ok(Self::S3),
            (None | Some("sse-kms" | "aws:kms"), key) => Ok(Self::Kms(key)),
            (Some("dsse-kms"), key) => Ok(Self::DualKms(key)),
            (Some("custom"), Some(key)) => Ok(Self::Customer(key)),
            (Some("none" | "sse-s3" | "aes256"), Some(_)) => {
                Err(format!("'{}' needs '{}' = 'sse-kms'", KMS_KEY.key, ENCRYPTION.key))
            }
            (Some(kind), _) => {
                Err(format!("invalid encryption '{kind}': expected none, sse-s3 or sse-kms"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kms_key_is_never_ignored() {
        let key = || Some("alias/k".to_owned());
        assert_eq!(Encryption::new(None, key()), Ok(Encryption::Kms(key())));
        assert_eq!(Encryption::new(Some("SSE-KMS"), None), Ok(Encryption::Kms(None)));
        assert!(Encryption::new(Some("sse-s3"), key()).unwrap_err().contains("needs"));
        assert!(Encryption::new(Some("sse-c"), None).unwrap_err().contains("invalid"));
        assert!(Encryption::new(None, Some("a\nb".to_owned())).is_err());
    }
}
