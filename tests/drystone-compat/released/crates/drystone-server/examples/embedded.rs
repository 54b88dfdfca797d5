//! A server inside another program, with authentication, on ports of the system's choice, in a
//! folder that goes away with it.

use drystone_client::{Client, Config};
use drystone_server::{Server, Settings};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let folder = tempfile::tempdir()?;
    let auth_file = folder.path().join("auth.yaml");
    std::fs::write(&auth_file, "users:\n  root: {password: secret}\n")?;

    let flags = [
        &format!("--data-dir={}", folder.path().join("data").display()),
        &format!("--initial-auth-file={}", auth_file.display()),
        "--listen-client-urls=http://127.0.0.1:0",
        "--advertise-client-urls=http://127.0.0.1:0",
        "--listen-peer-urls=http://127.0.0.1:0",
    ];
    let server = Server::builder(Settings::parse(flags, [])?).start().await?;
    server.ready().await;

    let config = Config::parse([format!("http://{}", server.client_addresses()[0])])?;
    let anonymous = Client::new(config.clone())?.kv();
    eprintln!("without a login: {:?}", anonymous.get("greeting").await);

    let root = Client::new(config.with_password("root", "secret"))?.kv();
    root.put("greeting", "hello").await?;
    eprintln!("as root: {:?}", root.get("greeting").await?.map(|pair| pair.value));

    server.stop().await;
    Ok(())
}
