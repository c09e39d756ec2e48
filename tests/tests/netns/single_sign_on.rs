//! `holdfast login` and the shared console's sessions, with npm's `oidc-provider`. curl is the browser.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use holdfast_tests::cluster::{API, LIMIT};
use holdfast_tests::lab::Host;
use holdfast_tests::process::{Output, Process, run};
use holdfast_tests::scenario::{FAILOVER, SHOP};
use holdfast_tests::single_sign_on::{
    CONSOLE, IdentityProvider, scenario_with_named_issuers, scenario_with_provider,
};
use holdfast_tests::{Scene, holdfast, poll};
use rustix::process::Signal;

use crate::told::listens;

/// A user of the CLI, who has the cluster's CA and no certificate.
struct User {
    host: Host,
    home: PathBuf,
    ca: PathBuf,
}

impl User {
    fn new(scene: &Scene, name: &str) -> Result<Self> {
        let (home, ca) = (scene.dir().join(name), scene.cluster.pki.join("ca.pem"));
        std::fs::create_dir_all(home.join("holdfast"))?;
        let context = format!("endpoints = [\"10.77.0.11:{API}\"]\n[tls]\nca = {ca:?}\n");
        std::fs::write(home.join("holdfast/context.toml"), context)?;
        Ok(Self { host: scene.cluster.client.clone(), home, ca })
    }

    fn log_in(scene: &Scene, provider: &IdentityProvider, name: &str) -> Result<(Self, String)> {
        let user = Self::new(scene, name)?;
        let mut login =
            Process::start("login", &mut user.command("login")?, &user.home.join("log"))?;
        let code = printed(&login, "code: ")?;
        provider.control(&format!("approve?code={code}&user={name}"))?;
        ensure!(login.ended(LIMIT)?.success(), "{}", login.said());
        Ok((user, login.said()))
    }

    fn command(&self, line: &str) -> Result<Command> {
        let mut command = self.host.command(holdfast()?);
        command
            .args(line.split(' '))
            .env("XDG_CONFIG_HOME", &self.home)
            .env("SSL_CERT_FILE", &self.ca);
        Ok(command)
    }

    fn run(&self, line: &str) -> Result<Output> {
        run(&mut self.command(line)?)
    }

    fn status_with(&self, token: &str) -> Result<Output> {
        run(self.command("status")?.env("HOLDFAST_TOKEN", token))
    }

    fn login_file(&self) -> Result<PathBuf> {
        let mut files = std::fs::read_dir(self.home.join("holdfast/logins"))?;
        Ok(files.next().context("no login is stored")??.path())
    }
}

/// Waits until a login prints a line with this label, and returns the rest of the line.
fn printed(login: &Process, label: &str) -> Result<String> {
    poll::until("the login's instructions", LIMIT, || {
        let said = login.said();
        let value = said.lines().find_map(|line| line.trim().strip_prefix(label));
        value.map(str::to_owned).context(said.clone())
    })
}

/// Checks that a command has failed with this exit code and this text.
fn refused(output: &Output, code: i32, text: &str) -> Result<()> {
    ensure!(output.code == code && output.stderr.contains(text), "expected {text:?}: {output:?}");
    Ok(())
}

/// A browser with its cookies.
struct Browser<'a> {
    provider: &'a IdentityProvider,
    cookies: PathBuf,
}

/// The last response of a request and its redirects.
#[derive(Debug)]
struct Response {
    status: u16,
    url: String,
    body: String,
}

impl<'a> Browser<'a> {
    /// Opens a link, signs in at the provider, and returns the page at which the browser ends.
    fn sign_in(
        provider: &'a IdentityProvider,
        dir: &Path,
        user: &str,
        link: &str,
    ) -> Result<(Self, Response)> {
        let (browser, page) = Self::authorize(provider, dir, user, link)?;
        ensure!(page.url == link, "the link was lost: {page:?}");
        Ok((browser, page))
    }

    /// As [`Self::sign_in`], for a link that ends at another page.
    fn authorize(
        provider: &'a IdentityProvider,
        dir: &Path,
        user: &str,
        link: &str,
    ) -> Result<(Self, Response)> {
        let browser = Self { provider, cookies: dir.join(format!("{user}.cookies")) };
        let form = browser.send(link, &[])?;
        ensure!(form.url.contains("/interaction/"), "{form:?}");
        let page = browser.send(&format!("{}?user={user}", form.url), &[])?;
        Ok((browser, page))
    }

    fn send(&self, url: &str, options: &[&str]) -> Result<Response> {
        let mut curl = self.provider.curl();
        curl.arg("--cookie").arg(&self.cookies).arg("--cookie-jar").arg(&self.cookies);
        curl.args(["--location", "--write-out", "\n%{http_code} %{url_effective}", url]);
        let output = run(curl.args(options))?.ok()?;
        let (body, last) = output.rsplit_once('\n').context("the status")?;
        let (status, url) = last.split_once(' ').context("the URL")?;
        Ok(Response { status: status.parse()?, url: url.to_owned(), body: body.to_owned() })
    }

    fn post(&self, page: &str, origin: &str) -> Result<Response> {
        self.send(
            &format!("{CONSOLE}/{page}"),
            &["--data", "", "--header", &format!("Origin: {origin}")],
        )
    }
}

#[test]
fn users_sign_in_and_get_only_what_a_binding_grants_them() -> Result<()> {
    scenario_with_provider(&["lab"], |scene, provider| {
        let (ann, said) = User::log_in(scene, provider, "ann")?;
        ensure!(said.contains("logged in as user:oidc:ann@hf.test") && !said.contains("\n! "));
        ensure!(ann.login_file()?.metadata()?.permissions().mode() & 0o777 == 0o600);
        ann.run("pause --for 1m --reason test --yes")?.ok()?;
        ann.run("resume --reason test --yes")?.ok()?;
        scene.cluster.await_audited(&["-o", "json"], &["oidc:ann@hf.test", "oidc:sre"])?;
        refused(&ann.run("settings set --ttl-floor 2s")?, 5, "no role that allows `administer`")?;
        refused(&ann.run("status --endpoint 10.77.0.4:7444")?, 64, "holdfast login")?;

        let (eve, said) = User::log_in(scene, provider, "eve")?;
        ensure!(said.contains("no binding names user:oidc:eve@hf.test"), "{said}");
        for line in ["status", "service list", "cluster members"] {
            refused(&eve.run(line)?, 5, "no binding names")?;
        }
        let token = |rest: &str| provider.control(&format!("token?user=vic&{rest}"));
        eve.status_with(&token("client=holdfast&seconds=600")?)?.ok()?;
        refused(
            &eve.status_with(&token("client=other&seconds=600")?)?,
            5,
            "audience is \"other\"",
        )?;
        refused(&eve.status_with(&token("client=holdfast&seconds=-5")?)?, 5, "token expired at")?;

        let stored = std::fs::read_to_string(ann.login_file()?)?;
        ensure!(ann.run("logout")?.ok()? == "logged out\n");
        refused(&ann.run("status")?, 64, "holdfast login")?;
        let mut stale: serde_json::Value = serde_json::from_str(&stored)?;
        (stale["tokens"]["refresh_at"], stale["tokens"]["expires_at"]) = (0.into(), 0.into());
        std::fs::write(ann.home.join("holdfast/logins/copy.json"), stale.to_string())?;
        refused(&ann.run("status")?, 5, "invalid_grant")?;
        check_console(scene, provider)
    })
}

fn check_console(scene: &Scene, provider: &IdentityProvider) -> Result<()> {
    let link = format!("{CONSOLE}/service?id={SHOP}");
    let (_, page) = Browser::sign_in(provider, scene.dir(), "eve", &link)?;
    ensure!(page.status == 403 && page.body.contains("oidc:eve@hf.test"), "{page:?}");
    let (ann, page) = Browser::sign_in(provider, scene.dir(), "ann", &link)?;
    ensure!(page.status == 200 && page.body.contains("ann@hf.test"), "{page:?}");

    for page in ["change", "auth/sign-out"] {
        let forged = ann.post(page, "https://other.test")?;
        ensure!(forged.status == 403 && forged.body.contains("own pages"), "{forged:?}");
    }
    let copy = Browser { provider, cookies: scene.dir().join("copy.cookies") };
    std::fs::copy(&ann.cookies, &copy.cookies)?;
    ensure!(copy.send(&link, &[])?.url == link);
    ensure!(ann.post("auth/sign-out", CONSOLE)?.body.contains("You have signed out"));
    ensure!(copy.post("change", CONSOLE)?.status == 401, "the session outlived the sign-out");
    Ok(())
}

#[test]
fn logins_outlast_key_rotations_and_certificates_outlast_the_provider() -> Result<()> {
    scenario_with_provider(&["lab"], |scene, provider| {
        let token = || provider.control("token?user=vic&client=holdfast&seconds=3600");
        let (vic, _) = User::log_in(scene, provider, "vic")?;
        provider.control("lifetime?seconds=20")?;
        let (ann, _) = User::log_in(scene, provider, "ann")?;
        let first = token()?;
        for algorithm in ["PS256", "ES256", "EdDSA"] {
            provider.control(&format!("rotate?alg={algorithm}"))?;
            ann.status_with(&token()?)?.ok().context(algorithm)?;
        }
        refused(&ann.status_with(&first)?, 5, "has no signing key")?;
        vic.run("status")?.ok().context("a login whose key was withdrawn is refreshed")?;

        // A refresh token works only once, so concurrent commands must share one refresh.
        let stored = std::fs::read(ann.login_file()?)?;
        poll::until("a refresh", LIMIT, || {
            let outputs = std::thread::scope(|scope| {
                [(); 3].map(|()| scope.spawn(|| ann.run("status"))).map(|thread| thread.join())
            });
            for output in outputs {
                output.ok().context("a panic")??.ok()?;
            }
            ensure!(std::fs::read(ann.login_file()?)? != stored, "the tokens are the old ones");
            Ok(())
        })?;

        let last = token()?;
        provider.process.signal(Signal::STOP)?;
        ann.status_with(&last)?.ok()?;
        poll::until("the expiry", 2 * LIMIT, || refused(&ann.run("status")?, 4, "is unavailable"))?;
        scene.cluster.terminate(0)?;
        scene.cluster.revive()?;
        scene.cluster.cli(&["status"])?.ok()?;
        refused(&ann.status_with(&last)?, 4, "signing key")?;
        provider.process.signal(Signal::CONT)?;
        poll::until("the keys", LIMIT, || ann.run("status")?.ok().map(drop))
    })
}

/// Checks that a session of the first agent works at the second, until it is ended elsewhere.
fn check_shared_sessions(scene: &Scene, provider: &IdentityProvider) -> Result<()> {
    let link = format!("{CONSOLE}/services");
    // A script's request is refused without a session, instead of being signed in again.
    let options = ["--connect-to", "::10.77.0.12:", "--insecure", "-H", "x-holdfast-refresh: 1"];
    let at_second = |browser: &Browser<'_>, status: u16| {
        poll::until_equal("the status", LIMIT, &status, || {
            Ok(browser.send(&link, &options)?.status)
        })
    };
    let (ann, _) = Browser::sign_in(provider, scene.dir(), "ann", &link)?;
    let copy = Browser { provider, cookies: scene.dir().join("copy.cookies") };
    std::fs::copy(&ann.cookies, &copy.cookies)?;
    at_second(&copy, 200)?;
    ann.post("auth/sign-out", CONSOLE)?;
    at_second(&copy, 401)?;

    std::fs::remove_file(&ann.cookies)?;
    let (ann, _) = Browser::sign_in(provider, scene.dir(), "ann", &link)?;
    at_second(&ann, 200)?;
    scene.cluster.cli(&["token", "revoke", "--holder", "user:oidc:ann@hf.test", "--yes"])?.ok()?;
    at_second(&ann, 401)?;
    Ok(())
}

#[test]
fn the_link_in_a_notification_opens_its_alert_without_a_quorum() -> Result<()> {
    scenario_with_provider(&["lab"; 3], |scene, provider| {
        check_shared_sessions(scene, provider)?;
        let ear = listens(scene, "group_wait: 0s")?;
        scene.eu.kill()?;
        let link = poll::until("a notification", 3 * FAILOVER, || {
            let heard = ear.heard();
            let of_shop = heard.iter().find(|one| one.text("/data/service") == SHOP);
            Ok(of_shop.context("there is none")?.text("/data/console").to_owned())
        })?;
        ensure!(link.starts_with(&format!("{CONSOLE}/alert?key=")), "{link:?}");
        scene.cluster.kill9(1)?;
        scene.cluster.kill9(2)?;
        poll::until_equal("the quorum", LIMIT, &false, || {
            Ok(scene.cluster.cluster_as_seen_by(0)?.quorum)
        })?;
        let (_, page) = Browser::sign_in(provider, scene.dir(), "vic", &link)?;
        ensure!(page.status == 200 && page.body.contains(SHOP), "{page:?}");
        let (vic, _) = User::log_in(scene, provider, "vic")?;
        vic.run("status --stale")?.ok().map(drop)
    })
}

const NAMED_BINDING: &str = "\
apiVersion: holdfast/v1
kind: Binding
metadata: { name: guests }
spec: { role: viewer, subjects: [group:oidc-partner:sre, workload:oidc-ci:vic] }
";

#[test]
fn a_second_issuer_has_its_own_subjects_with_a_loopback_login_and_userinfo() -> Result<()> {
    scenario_with_named_issuers(&["lab"], |scene, provider| {
        let ann = User::new(scene, "ann")?;
        refused(&ann.run("login --issuer ci")?, 64, "partner")?;
        let mut command = ann.command("login --issuer partner")?;
        let mut login = Process::start("login", &mut command, &ann.home.join("log"))?;
        let (_, page) =
            Browser::authorize(provider, &ann.home, "ann", &printed(&login, "page: ")?)?;
        ensure!(page.status == 200 && page.url.starts_with("http://127.0.0.1:"), "{page:?}");
        ensure!(login.ended(LIMIT)?.success(), "{}", login.said());
        // The group `sre` of the first issuer is bound already.
        refused(&ann.run("status")?, 5, "no binding names user:oidc-partner:ann@hf.test")?;
        scene.cluster.apply(NAMED_BINDING)?;
        ann.run("status")?.ok()?;

        let mut stored: serde_json::Value =
            serde_json::from_slice(&std::fs::read(ann.login_file()?)?)?;
        let id_token = stored["tokens"]["id_token"].as_str().context("the ID token")?;
        refused(&ann.status_with(id_token)?, 5, "has no claim \"email\"")?;
        stored["tokens"]["refresh_at"] = 0.into();
        stored["tokens"]["expires_at"] = 0.into();
        std::fs::write(ann.login_file()?, stored.to_string())?;
        ann.run("status")?.ok().context("an expired login is refreshed")?;

        let link = format!("{CONSOLE}/auth/start?issuer=partner&target=/services");
        let (_, page) = Browser::authorize(provider, scene.dir(), "ann", &link)?;
        ensure!(page.status == 200 && page.body.contains(SHOP), "{page:?}");
        let (vic, said) = User::log_in(scene, provider, "vic")?;
        ensure!(said.contains("logged in as user:oidc:vic@hf.test"), "{said}");

        let job =
            |name: &str| provider.control(&format!("token?user={name}&client=other&seconds=600"));
        vic.status_with(&job("vic")?)?.ok()?;
        refused(&vic.status_with(&job("eve")?)?, 5, "its claim \"groups\" is \"sales\"")
    })
}
