//! Raises this process's limit of open files, as far as the system lets any process do so.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises the soft limit to `wanted`, or to the hard limit if that is lower. It never lowers it.
pub(crate) fn allow(wanted: u64) -> std::io::Result<()> {
    raised(getrlimit(Resource::Nofile), wanted)
        .map_or(Ok(()), |limit| Ok(setrlimit(Resource::Nofile, limit)?))
}

/// Returns the new limit; `None` if the old one is high enough.
fn raised(limit: Rlimit, wanted: u64) -> Option<Rlimit> {
    let most = limit.maximum.unwrap_or(wanted).min(wanted);
    (limit.current? < most).then_some(Rlimit { current: Some(most), ..limit })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_soft_limit_rises_up_to_the_hard_one_and_never_falls() {
        let new = |current, maximum| raised(Rlimit { current, maximum }, 8192)?.current;
        assert_eq!(new(Some(1024), None), Some(8192));
        assert_eq!(new(Some(1024), Some(4096)), Some(4096));
        assert_eq!(new(Some(1024), Some(1024)), None);
        assert_eq!(new(Some(9000), Some(10_000)), None);
        assert_eq!(new(None, None), None);
    }
}
