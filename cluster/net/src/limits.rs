//! Size limits of messages.

/// The largest message between nodes and clients, in bytes, except for file transfers. Rows are
/// sent in pieces, so only a single huge row can come near it.
pub const MAX_MESSAGE_BYTES: usize = 1 << 30;
