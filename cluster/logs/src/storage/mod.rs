//! Log storage. Lines form blocks, and blocks form segment files. The journal is a node's sequence
//! of segments on local disk, and the archive is its copy in SDFS.

pub(crate) mod archive;
pub(crate) mod block;
pub(crate) mod journal;
pub(crate) mod ngrams;
pub(crate) mod part;
pub(crate) mod segment;
