//! A real `nats-server` on loopback, whose messages are limited to 128 KiB.

use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tempfile::TempDir;
use tidewire_nats::NatsConfig;
use tidewire_test_features::ports::free_port;

const MAX_PAYLOAD: usize = 128 * 1024;

pub struct NatsServer {
    port: u16,
    folder: TempDir,
    process: Option<Child>,
}

impl NatsServer {
    /// Prepares a server that asks for a password, without starting it.
    pub fn new() -> Self {
        let port = free_port();
        let folder = tempfile::tempdir().unwrap();
        let login = "authorization { user: sites, password: test-only }";
        let settings = format!("listen: \"127.0.0.1:{port}\"\nmax_payload: {MAX_PAYLOAD}\n{login}\n");
        std::fs::write(folder.path().join("nats.conf"), settings).unwrap();
        std::fs::write(folder.path().join("password"), "test-only\n").unwrap();
        Self { port, folder, process: None }
    }

    pub fn start(&mut self) {
        let mut command = Command::new("nats-server");
        command.arg("-c").arg(self.folder.path().join("nats.conf")).stderr(Stdio::null());
        self.process = Some(command.spawn().expect("nats-server is installed"));
        for _ in 0..1000 {
            if TcpStream::connect(("127.0.0.1", self.port)).is_ok() {
                return;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        panic!("nats-server did not start");
    }

    pub fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }

    pub fn config(&self, subject: &str) -> NatsConfig {
        NatsConfig {
            server: format!("nats://127.0.0.1:{}", self.port),
            subject: subject.to_owned(),
            max_message_bytes: MAX_PAYLOAD,
            user: Some("sites".to_owned()),
            password_file: Some(self.folder.path().join("password")),
        }
    }
}

impl Drop for NatsServer {
    fn drop(&mut self) {
        self.kill();
    }
}
