//! Checks of the data directories, and the health findings that follow from their files and their free space.

pub(crate) mod data_dir;
pub(crate) mod journals;
pub(crate) mod past_losses;
pub(crate) mod saved_journals;
pub(crate) mod space;
