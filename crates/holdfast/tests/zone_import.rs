//! `zone import` beside other changes to the same zone.

use std::fs;
use std::process::Stdio;

use crate::sandbox::{Agent, Sandbox};

const IMPORT: &str = "zone import i.zone --zone i.test";

fn start() -> (Sandbox, Agent) {
    let sandbox = Sandbox::prepared();
    let agent = sandbox.start();
    (sandbox, agent)
}

fn write_zone_file(sandbox: &Sandbox, host: u8) {
    let text = format!(
        "$TTL 60\n@ SOA ns.example.net. hostmaster 1 3600 600 86400 60\n@ NS ns.example.net.\n\
         www A 192.0.2.{host}\n"
    );
    fs::write(sandbox.dir.path().join("i.zone"), text).expect("writable");
}

#[test]
fn an_import_does_not_undo_a_concurrent_edit() {
    let (sandbox, _agent) = start();
    for round in 1..=20 {
        let network = format!("198.51.{round}.0/24");
        let manifest = format!(
            "apiVersion: holdfast/v1\nkind: Zone\nmetadata: {{ name: i.test }}\nspec:\n  \
             name_servers: [{{ name: ns.example.net }}]\n  transfer: {{ allow: [{network}] }}\n"
        );
        fs::write(sandbox.dir.path().join("i.yaml"), manifest).expect("writable");
        write_zone_file(&sandbox, round);

        let mut command = sandbox.command(IMPORT);
        let import = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
        sandbox.printed("apply -f i.yaml", "table");
        let import = import.and_then(|child| child.wait_with_output()).expect("it runs");

        assert!(import.status.success(), "{}", String::from_utf8_lossy(&import.stderr));
        let stored = sandbox.printed("get zone i.test", "yaml");
        assert!(stored.contains(&network), "round {round}: {stored}");
    }
}

#[test]
fn an_import_can_be_repeated_under_its_request_id_with_the_same_file_only() {
    let (sandbox, _agent) = start();
    let line = format!("{IMPORT} --request-id 0123456789abcdef0123456789abcdef");
    write_zone_file(&sandbox, 1);
    let first = sandbox.printed(&line, "table");
    assert_eq!(sandbox.printed(&line.replace("i.zone", "./i.zone"), "table"), first);

    write_zone_file(&sandbox, 2);
    assert!(!sandbox.run(&line).status.success());
    assert!(sandbox.printed("get zone i.test", "yaml").contains("192.0.2.1"));
}
