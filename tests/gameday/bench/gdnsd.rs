//! gdnsd on the client's host, checking the same servers with Holdfast's interval, timeout and thresholds.

use std::time::Duration;

use anyhow::{Context as _, Result};
use holdfast_tests::manifest::ZONE;
use holdfast_tests::poll;
use holdfast_tests::process::{Process, tail};

use crate::deployment::Deployment;
use crate::deployment::services::Service;
use crate::observe::answers;

const START_LIMIT: Duration = Duration::from_secs(60);

/// Starts gdnsd, and waits until it answers every service with the primary site.
pub(super) fn start(deployment: &Deployment, services: &[Service]) -> Result<Process> {
    let host = &deployment.client;
    let timing = timing(deployment, &services[0])?;
    let mut checks = String::new();
    let mut resources = String::new();
    let mut zone = format!("@ SOA ns hostmaster 1 1h 10m 14d 30\n@ NS ns\nns A {}\n", host.address);
    for Service { name, dns_name, primary, standby, port } in services {
        checks += &format!(
            "{name} => {{ plugin => http_status, vhost => {dns_name}, port => {port}, \
             url_path => /healthz, {timing} }}\n"
        );
        resources += &format!(
            "{name} => {{ service_types => {name}, primary => {primary}, secondary => {standby} }}\n"
        );
        zone += &format!("{name} 30 DYNA simplefo!{name}\n");
    }
    let home = deployment.dir().join("gdnsd");
    let config = format!(
        "options => {{ listen => {0}, run_dir => {1}/run, state_dir => {1}/state }}\n\
         service_types => {{\n{checks}}}\nplugins => {{ simplefo => {{\n{resources}}} }}\n",
        host.address,
        home.display()
    );
    std::fs::create_dir_all(home.join("zones"))?;
    std::fs::write(home.join("zones").join(ZONE), zone)?;
    std::fs::write(home.join("config"), config)?;

    let log = home.join("log");
    let process =
        Process::start("gdnsd", host.command("gdnsd").arg("-c").arg(&home).arg("start"), &log)?;
    poll::until("starting gdnsd, which benches/install installs", START_LIMIT, || {
        poll::pause(Duration::from_millis(250));
        answers::check_primary(host, host.address, services)
    })
    .with_context(|| tail(&log))?;
    deployment.log(&format!("gdnsd runs with {timing}"));
    Ok(process)
}

/// Translates the stored check of a service to gdnsd's options.
fn timing(deployment: &Deployment, service: &Service) -> Result<String> {
    let stored = deployment.agents.json(&format!("get service {}", service.name))?;
    let check = &stored["service"]["spec"]["checks"][0];
    let number = |key: &str| check[key].as_u64().with_context(|| format!("no {key} in {check}"));
    Ok(format!(
        "interval => {}, timeout => {}, down_thresh => {}, up_thresh => {}, ok_thresh => 1",
        number("interval_ms")? / 1000,
        number("timeout_ms")? / 1000,
        number("fall")?,
        number("rise")?
    ))
}
