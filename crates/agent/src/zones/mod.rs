//! Zone data that comes from outside the cluster: secondary zones and dynamic updates.

pub(crate) mod dynamic_updates;
pub(crate) mod secondary_zones;
