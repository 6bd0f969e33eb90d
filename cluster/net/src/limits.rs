//! Size limits of messages.

/// The greatest size of any message between processes of a cluster and their clients, in bytes,
/// but for those about files. Rows are sent in pieces, so only single rows come near.
pub const MAX_MESSAGE_BYTES: usize = 1 << 30;
