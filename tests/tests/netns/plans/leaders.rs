//! A plan with every type of step, whose leader is killed before each step and again within it.
//!
//! Steps without outside effects follow each other in one entry. So an approval before each step makes the boundary
//! last. A step that calls its hook loses the leader after the call has arrived, and before its answer.

use super::*;

/// Name, keys and action of each step; the action is empty if the step calls no hook.
const STEPS: [(&str, &str, &str); 14] = [
    ("check", "type: check, hook: site", "query"),
    ("capacity", "type: capacity, hook: site, needs: 1", "query"),
    ("grow", "type: hook, hook: site, undo: restore", "grow"),
    ("ramp", "type: ramp, shares: [10, 50], every: 2s, hook: site, max_errors: 1", "query"),
    ("switch", "type: switch", ""),
    ("wait-ttl", "type: wait_ttl", ""),
    ("drain", "type: drain, hook: site, duration: 5s", "query"),
    ("verify", "type: verify", ""),
    ("bake", "type: bake, duration: 3s", ""),
    ("wait", "type: wait, duration: 3s", ""),
    ("notify", "type: notify, message: moved", ""),
    ("plan", "type: plan, plan: child", "ticket"),
    // No effect follows it, so no slow election has it taken again.
    ("lag", "type: lag, hook: site, max_lag: 5s", "lag"),
    ("release", "type: release", ""),
];

fn plans() -> String {
    let head =
        |name| format!("apiVersion: holdfast/v1\nkind: Plan\nmetadata: {{ name: {name} }}\n");
    let steps = STEPS.map(|(name, keys, _)| {
        format!("{{ name: before-{name}, type: approval }}, {{ name: {name}, {keys} }}")
    });
    format!(
        "{}spec: {{ steps: [{{ name: ticket, type: hook, hook: site }}] }}\n---\n\
         {}spec: {{ services: [shop], from: eu, to: us, steps: [{}] }}\n",
        head("child"),
        head("all"),
        steps.join(", ")
    )
}

/// Gives an order, and kills the leader at once, or when its call of this action has arrived.
fn kill_after(scene: &mut Scene, ear: &Ear, order: &str, action: &str) -> Result<()> {
    let before = calls(ear, action).len();
    ear.answer((!action.is_empty()).then_some(Answer::Hold));
    does(scene, order)?;
    poll::until(action, LIMIT, || {
        ensure!(action.is_empty() || calls(ear, action).len() > before, "no call");
        Ok(())
    })?;
    kill_the_leader(scene)
}

/// Returns the number of audit records of a kind.
fn audited(scene: &Scene, kind: &str) -> Result<usize> {
    let found = scene.cluster.cli(&["audit", "search", "--kind", kind, "-o", "json"])?.json()?;
    Ok(found["records"].as_array().map_or(0, Vec::len))
}

#[test]
fn the_leader_is_killed_before_and_within_each_type_of_step_long() -> Result<()> {
    bare_scenario(|scene| {
        scene.declare_shop()?;
        let ear = hook(scene)?;
        ear.answer_by(|_| Answer::Say("1"));
        scene.cluster.apply(&plans())?;
        does(scene, "holdfast plan run all --reason test --yes")?;
        let mut done = Vec::new();
        for (name, _, action) in STEPS {
            let (code, run) = followed(scene, "all")?;
            let waiting = [done.clone(), vec![format!("1 before-{name} waiting")]].concat();
            ensure!(code == 3 && steps(&run) == waiting, "{run:#}");
            kill_the_leader(scene)?;
            kill_after(scene, &ear, "holdfast plan approve all", action).context(name)?;
            done.extend([format!("1 before-{name} done"), format!("1 {name} done")]);
            if name == "verify" {
                scene.await_everywhere(&scene.answer_us())?;
            }
        }
        let (code, run) = followed(scene, "all")?;
        ensure!(code == 0 && steps(&run) == done, "{run:#}");
        // Two shares, the switch and the drain; the run and its child.
        for (kind, count) in [("placement.set", 4), ("placement.ended", 1), ("run.ended", 2)] {
            ensure!(audited(scene, kind)? == count, "{kind} is not audited {count} times");
        }

        kill_after(scene, &ear, "holdfast plan rollback all --yes", "restore")?;
        let (_, run) = followed(scene, "all")?;
        ensure!(run["run"]["state"] == "rolled_back", "{run:#}");
        scene.await_everywhere(&scene.answer_eu())?;
        let epochs = ["grow", "ticket", "restore"].map(|action| one_effect(&ear, action));
        let epochs = epochs.into_iter().collect::<Result<Vec<u64>>>()?;
        ensure!(epochs.is_sorted_by(|a, b| a < b), "an epoch went back: {epochs:?}");
        Ok(ear)
    })
}
