//! Runs a real SMTP server: Debian's aiosmtpd.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use meridian_tls::ca::CertificateAuthority;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};

/// An SMTP server with a private CA. It is down until [`SmtpServer::listen`].
pub struct SmtpServer {
    dir: PathBuf,
    port: u16,
    running: Option<(Child, Lines<BufReader<ChildStdout>>)>,
}

impl SmtpServer {
    pub fn new(dir: &Path) -> Self {
        let port = meridian_local_cluster::free_ports(1).unwrap()[0].port();
        for stem in ["smtp", "impostor"] {
            let (authority, root) = CertificateAuthority::new(stem, 2).unwrap();
            let issued = authority.issue_node((stem, 1), &["127.0.0.1".into()], 1);
            issued.unwrap().write_files(dir, stem, false).unwrap();
            root.write_files(dir, &format!("{stem}-ca"), false).unwrap();
        }
        let server = Self {
            dir: dir.to_owned(),
            port,
            running: None,
        };
        server.write_password("s3cret");
        server
    }

    /// Sets the password that the nodes present.
    pub fn write_password(&self, password: &str) {
        let dir = self.dir.join("secrets");
        std::fs::create_dir_all(&dir).unwrap();
        std::fs::write(dir.join("smtp-password"), format!("{password}\n")).unwrap();
    }

    pub fn node_flags(&self, scheme: &str) -> Vec<String> {
        vec![
            format!("--smtp={scheme}://127.0.0.1:{}", self.port),
            format!("--smtp-ca={}/smtp-ca.pem", self.dir.display()),
            "--smtp-user=meridian".into(),
            format!("--secrets={}/secrets", self.dir.display()),
            "--email-from=Help <help@example.com>".into(),
            "--public-url=https://chat.example.com".into(),
        ]
    }

    /// Starts or restarts the server with the certificate `smtp` or `impostor`.
    pub async fn listen(&mut self, mode: &str, certificate: &str) {
        if let Some((mut child, _)) = self.running.take() {
            child.kill().await.unwrap();
        }
        let mut child = Command::new("/usr/bin/python3")
            .args([
                "-c",
                include_str!("smtp_server.py"),
                &self.port.to_string(),
                mode,
            ])
            .args(["pem", "key"].map(|kind| self.dir.join(certificate).with_extension(kind)))
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        self.running = Some((child, lines));
        // The first line only reports that it listens.
        self.next_email().await;
    }

    pub async fn next_email(&mut self) -> Value {
        let next = self.running.as_mut().unwrap().1.next_line();
        let line = tokio::time::timeout(Duration::from_secs(90), next).await;
        let line = line.expect("an email in time").unwrap();
        serde_json::from_str(&line.expect("aiosmtpd is missing: run `make setup-tests`")).unwrap()
    }
}
