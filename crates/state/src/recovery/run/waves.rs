//! Divides services into waves, so that each moves after the services that it needs.

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;

use holdfast_types::id::ServiceId;
use holdfast_types::spec::Service;

/// Returns the services in waves of at most `size`; a needed service is in an earlier wave.
///
/// Services in a circle of dependencies, and those that need them, go last.
pub fn waves<'a>(services: &[&'a Service], size: Option<u16>) -> Vec<Vec<&'a ServiceId>> {
    let places: BTreeMap<&ServiceId, usize> =
        services.iter().map(|service| &service.id).zip(0..).collect();
    let mut missing = vec![0_usize; services.len()];
    let mut users = vec![Vec::new(); services.len()];
    for (user, service) in services.iter().enumerate() {
        let needed = service.context.depends_on.iter();
        for needed in needed.filter_map(|needed| places.get(&needed.service)) {
            missing[user] += 1;
            users[*needed].push(user);
        }
    }
    let mut levels = Vec::new();
    let mut level: Vec<usize> = (0..services.len()).filter(|one| missing[*one] == 0).collect();
    while !level.is_empty() {
        let mut next = Vec::new();
        for user in level.iter().flat_map(|done| &users[*done]) {
            missing[*user] -= 1;
            if missing[*user] == 0 {
                next.push(*user);
            }
        }
        next.sort_unstable();
        levels.push(core::mem::replace(&mut level, next));
    }
    levels.push((0..services.len()).filter(|one| missing[*one] > 0).collect());
    let size = size.map_or(usize::MAX, usize::from).max(1);
    let waves = levels.iter().flat_map(|level| level.chunks(size));
    waves.map(|wave| wave.iter().map(|one| &services[*one].id).collect()).collect()
}
