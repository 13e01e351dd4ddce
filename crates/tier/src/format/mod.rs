//! The objects in a store: their names, their contents and their checksums.

pub(crate) mod catalog;
pub(crate) mod checkpoint;
pub(crate) mod digest;
pub(crate) mod fingerprint;
pub(crate) mod garbage_list;
pub(crate) mod lineage;
pub(crate) mod manifest;
pub(crate) mod names;
pub(crate) mod object;
pub(crate) mod replay;
pub(crate) mod scan;
