//! The settings that reach checkpoints in the stores of clouds.

use super::{Key, Kind};

pub(super) const AZURE_ACCOUNT_KEY: Key = Key {
    name: "azure.account-key",
    default: "",
    kind: Kind::Reference,
    description: "account key for checkpoints on Azure; unset: AZURE_STORAGE_KEY",
};

pub(super) const AZURE_ACCOUNT_NAME: Key = Key {
    name: "azure.account-name",
    default: "",
    kind: Kind::String,
    description: "storage account for checkpoints on Azure; unset: AZURE_STORAGE_ACCOUNT",
};

pub(super) const AZURE_ANONYMOUS: Key = Key {
    name: "azure.anonymous",
    default: "false",
    kind: Kind::OneOf(&["true", "false"]),
    description: "whether checkpoints on Azure are reached without credentials",
};

pub(super) const AZURE_ENDPOINT: Key = Key {
    name: "azure.endpoint",
    default: "",
    kind: Kind::String,
    description: "URL of the blob service for checkpoints; unset: AZURE_STORAGE_ENDPOINT",
};

pub(super) const AZURE_INSTANCE_CREDENTIALS: Key = Key {
    name: "azure.instance-credentials",
    default: "false",
    kind: Kind::OneOf(&["true", "false"]),
    description: "whether checkpoints on Azure use the identity of each node",
};

pub(super) const AZURE_SAS_TOKEN: Key = Key {
    name: "azure.sas-token",
    default: "",
    kind: Kind::Reference,
    description: "SAS token for checkpoints on Azure; unset: AZURE_STORAGE_SAS_TOKEN",
};

pub(super) const GCS_ANONYMOUS: Key = Key {
    name: "gcs.anonymous",
    default: "false",
    kind: Kind::OneOf(&["true", "false"]),
    description: "whether checkpoints on gs:// are reached without credentials",
};

pub(super) const GCS_ENDPOINT: Key = Key {
    name: "gcs.endpoint",
    default: "",
    kind: Kind::String,
    description: "URL of the service for checkpoints on gs://; unset: STORAGE_EMULATOR_HOST",
};

pub(super) const GCS_INSTANCE_CREDENTIALS: Key = Key {
    name: "gcs.instance-credentials",
    default: "false",
    kind: Kind::OneOf(&["true", "false"]),
    description: "whether checkpoints on gs:// use the service account of each node",
};

pub(super) const GCS_SERVICE_ACCOUNT_KEY: Key = Key {
    name: "gcs.service-account-key",
    default: "",
    kind: Kind::Reference,
    description: "JSON key for checkpoints on gs://; unset: GOOGLE_APPLICATION_CREDENTIALS",
};

pub(super) const GCS_TOKEN: Key = Key {
    name: "gcs.token",
    default: "",
    kind: Kind::Reference,
    description: "bearer token for checkpoints on gs://; unset: GOOGLE_OAUTH_ACCESS_TOKEN",
};

pub(super) const S3_ACCESS_KEY: Key = Key {
    name: "s3.access-key",
    default: "",
    kind: Kind::Reference,
    description: "access key for checkpoints on S3; unset: AWS_ACCESS_KEY_ID",
};

pub(super) const S3_ANONYMOUS: Key = Key {
    name: "s3.anonymous",
    default: "false",
    kind: Kind::OneOf(&["true", "false"]),
    description: "whether checkpoints on S3 are reached without credentials",
};

pub(super) const S3_CHECKSUM_ALGORITHM: Key = Key {
    name: "s3.checksum-algorithm",
    default: "",
    kind: Kind::OneOf(&["sha256"]),
    description: "checksum of writes of checkpoints on S3; unset: if the bucket requires one",
};

pub(super) const S3_ENDPOINT: Key = Key {
    name: "s3.endpoint",
    default: "",
    kind: Kind::String,
    description: "URL of the S3 service for checkpoints; unset: AWS_ENDPOINT_URL",
};

pub(super) const S3_INSTANCE_CREDENTIALS: Key = Key {
    name: "s3.instance-credentials",
    default: "false",
    kind: Kind::OneOf(&["true", "false"]),
    description: "whether checkpoints on S3 use the role of each node",
};

pub(super) const S3_PATH_STYLE_ACCESS: Key = Key {
    name: "s3.path.style.access",
    default: "",
    kind: Kind::OneOf(&["true", "false"]),
    description: "whether the bucket is in the path of URLs; unset: if an endpoint is set",
};

pub(super) const S3_REGION: Key = Key {
    name: "s3.region",
    default: "",
    kind: Kind::String,
    description: "region of the bucket for checkpoints; unset: AWS_REGION",
};

pub(super) const S3_SECRET_KEY: Key = Key {
    name: "s3.secret-key",
    default: "",
    kind: Kind::Reference,
    description: "secret key for checkpoints on S3; unset: AWS_SECRET_ACCESS_KEY",
};

pub(super) const S3_SESSION_TOKEN: Key = Key {
    name: "s3.session-token",
    default: "",
    kind: Kind::Reference,
    description: "token of temporary keys for checkpoints on S3",
};

pub(super) const S3_SSE_KMS_KEY_ID: Key = Key {
    name: "s3.sse.kms.key-id",
    default: "",
    kind: Kind::String,
    description: "KMS key that encrypts checkpoints on S3; unset: AWS_SSE_KMS_KEY_ID",
};

pub(super) const S3_SSE_TYPE: Key = Key {
    name: "s3.sse.type",
    default: "",
    kind: Kind::OneOf(&["none", "sse-s3", "sse-kms", "aes256", "aws:kms"]),
    description: "encryption of checkpoints on S3; unset: AWS_SERVER_SIDE_ENCRYPTION",
};
