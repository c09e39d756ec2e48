//! An offline order in a signed zone.

use super::*;
use crate::offline::{prepare, reader};

#[test]
fn a_validating_resolver_follows_an_offline_order_to_a_lone_restarted_agent_long() -> Result<()> {
    scenario(|scene| {
        prepare(scene)?;
        let _above = sign(scene, HASHED)?;
        awaits(scene, NAME, "A", &shop_at(scene.eu.host.address))?;
        for place in 0..3 {
            scene.cluster.kill9(place)?;
        }
        scene.cluster.start_node(2)?;
        let order =
            "holdfast override set shop --pin us --for 1h --reason fire --offline-key override.key";
        reader(scene).does_until(order, |said| said.contains("taken"))?;
        awaits(scene, NAME, "A", &shop_at(scene.us.host.address))?;
        awaits_all_of(scene, "hf.test", "NOERROR")?;
        scene.cluster.revive()?;
        scene.await_everywhere(&scene.answer_us())
    })
}
