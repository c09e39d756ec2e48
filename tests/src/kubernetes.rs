//! A Kubernetes cluster without nodes: real etcd and kube-apiserver on a host of their own.
//!
//! Nothing runs pods or load balancers, so tests start the controller and write statuses themselves.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};

use crate::guide::Reader;
use crate::lab::Lab;
use crate::process::Process;
use crate::{binary, poll, workspace};

/// What an API server or the controller may take, on a busy machine as well.
pub const LIMIT: Duration = Duration::from_secs(180);

const ETCD: &str = "--data-dir etcd --unsafe-no-fsync --listen-client-urls http://127.0.0.1:2379 \
    --advertise-client-urls http://127.0.0.1:2379 --listen-peer-urls http://127.0.0.1:2380";
/// Without its watch cache and with frequent compaction, it soon responds to old watches with 410.
const API_SERVER: &str = "--etcd-servers=http://127.0.0.1:2379 --cert-dir=certs \
    --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --endpoint-reconciler-type=none \
    --service-cluster-ip-range=10.96.0.0/16 --token-auth-file=tokens.csv --authorization-mode=RBAC \
    --service-account-issuer=https://127.0.0.1:6443 --service-account-key-file=sa.key \
    --service-account-signing-key-file=sa.key --watch-cache=false --etcd-compaction-interval=3s";

/// A cluster.
#[derive(Debug)]
pub struct Kubernetes<'a> {
    /// A user on its host.
    pub reader: Reader<'a>,
    /// Its API server.
    pub api_server: Process,
    /// Where its files are.
    pub home: PathBuf,
    name: &'static str,
    _etcd: Process,
}

impl<'a> Kubernetes<'a> {
    /// Starts a cluster without waiting for it. Its user works in `dir`.
    pub fn start(
        lab: &mut Lab,
        (name, address): (&'static str, Ipv4Addr),
        dir: &'a Path,
    ) -> Result<Self> {
        let (host, home) = (lab.host(&format!("k8s-{name}"), address)?, dir.join(name));
        std::fs::create_dir_all(&home)?;
        std::fs::write(home.join("tokens.csv"), "admin,admin,1,system:masters\n")?;
        std::fs::write(home.join("admin.yaml"), kubeconfig(&home, "token: admin"))?;
        let start = |name: &str, program: PathBuf, options: &str| {
            let mut command = host.command(program);
            command.args(options.split_whitespace()).current_dir(&home);
            Process::start(name, &mut command, &home.join(format!("{name}.log")))
        };
        let etcd = start("etcd", "etcd".into(), ETCD)?;
        let key = home.join("sa.key").display().to_string();
        crate::process::must("openssl", ["genrsa", "-out", &key, "2048"])?;
        let api_server = start("kube-apiserver", tools().join("kube-apiserver"), API_SERVER)?;
        Ok(Self { reader: Reader { host, dir }, api_server, home, name, _etcd: etcd })
    }

    /// Waits for the API server.
    pub fn await_ready(&self) -> Result<()> {
        self.until("kubectl get --raw /readyz", "ok")
    }

    /// Runs a script as the cluster's admin, with its name in `$CLUSTER`.
    pub fn does(&self, script: &str) -> Result<String> {
        let (home, tools) = (self.home.display(), tools());
        self.reader.does(&format!(
            "export PATH={}:$PATH HOME={home} KUBECONFIG={home}/admin.yaml CLUSTER={}\n{script}",
            tools.display(),
            self.name
        ))
    }

    /// Runs a script until it prints this text.
    pub fn until(&self, script: &str, expected: &str) -> Result<()> {
        poll::until(script, LIMIT, || {
            let said = self.does(script)?;
            ensure!(said.contains(expected), "{expected:?} is not in\n{said}");
            Ok(())
        })
    }

    /// Starts these controllers of Kubernetes itself, separated by commas.
    pub fn start_manager(&self, controllers: &str) -> Result<Process> {
        let mut command = self.reader.host.command(tools().join("kube-controller-manager"));
        command.args(["--kubeconfig=admin.yaml", "--leader-elect=false", "--secure-port=0"]);
        command.args(["--controllers", controllers]).current_dir(&self.home);
        Process::start("the controller manager", &mut command, &self.home.join("manager.log"))
    }

    /// Starts the chart's rollout with the arguments and service account of its Job.
    pub fn start_rollout(&self) -> Result<Process> {
        let arguments = self.does(
            "helm get hooks holdfast | kubectl create --dry-run=client -o json -f - |
               jq -r '.spec.template.spec.containers[] | select(.name == \"rollout\") | .args[]'",
        )?;
        let token = self.does("kubectl create token holdfast-rollout")?;
        let config = self.home.join("rollout.yaml");
        std::fs::write(&config, kubeconfig(&self.home, &format!("token: {}", token.trim())))?;
        let mut command = self.reader.host.command(binary::controller()?);
        command.args(arguments.lines()).env("KUBECONFIG", config);
        let log = self.home.join("rollout.log");
        std::fs::write(&log, "")?;
        Process::start("the rollout", &mut command, &log)
    }

    /// Starts the controller with the arguments, Secret and service account of its Deployment.
    pub fn start_controller(&self) -> Result<Process> {
        let arguments = self.does(
            "cd; k() { kubectl -n holdfast-controller \"$@\"; }
             k create token holdfast-controller > token
             for key in ca.crt tls.crt tls.key; do
               k get secret holdfast-controller -o json | jq -r \".data[\\\"$key\\\"]\" | base64 -d > $key
             done
             k get deployment holdfast-controller -o json | jq -r '.spec.template.spec.containers[0].args[]'",
        )?;
        let (config, token) = (self.home.join("controller.yaml"), self.home.join("token"));
        std::fs::write(
            &config,
            kubeconfig(&self.home, &format!("tokenFile: {}", token.display())),
        )?;
        let mut command = self.reader.host.command(binary::controller()?);
        command.args(arguments.replace("/etc/holdfast-keys/", "").lines());
        command.env("KUBECONFIG", config).current_dir(&self.home);
        Process::start("the controller", &mut command, &self.home.join("controller.log"))
    }

    /// Waits until the controller's `/readyz` has this status.
    pub fn await_controller(&self, status: u16) -> Result<()> {
        poll::until("the controller's readiness", LIMIT, || {
            let (code, text) =
                self.reader.host.http((Ipv4Addr::LOCALHOST, 7481).into(), "/readyz")?;
            ensure!(code == status, "{code}: {text}");
            Ok(())
        })
    }
}

fn tools() -> PathBuf {
    workspace().join("target/tools/bin")
}

fn kubeconfig(home: &Path, credential: &str) -> String {
    format!(
        "apiVersion: v1\nkind: Config\ncurrent-context: test\n\
         contexts: [{{ name: test, context: {{ cluster: test, user: test }} }}]\n\
         users: [{{ name: test, user: {{ {credential} }} }}]\n\
         clusters: [{{ name: test, cluster: {{ server: \"https://127.0.0.1:6443\", \
         certificate-authority: {}/certs/apiserver.crt }} }}]\n",
        home.display()
    )
}
