//! An SMTP server that accepts every email and delivers none.

use std::io;
use std::sync::Arc;

use tokio::io::{
    AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader,
};
use tokio::net::{TcpListener, TcpStream};

use super::Inbox;

/// A connection ends after this much input. Meridian's emails are far smaller.
const CONNECTION_BYTES_MAX: u64 = 16 << 20;

/// Puts each email into the inbox. Runs until aborted.
pub(super) async fn accept_emails(listener: TcpListener, inbox: Arc<Inbox>) {
    while let Ok((connection, _)) = listener.accept().await {
        // The node retries after a failed connection.
        tokio::spawn(serve_connection(connection, inbox.clone()));
    }
}

async fn serve_connection(connection: TcpStream, inbox: Arc<Inbox>) -> io::Result<()> {
    let (reader, mut writer) = connection.into_split();
    let mut reader = BufReader::new(reader.take(CONNECTION_BYTES_MAX));
    writer.write_all(b"220 localhost\r\n").await?;

    loop {
        let line = read_line(&mut reader).await?.to_ascii_uppercase();
        let reply = match line.get(..4).unwrap_or_default() {
            b"EHLO" => "250-localhost\r\n250-8BITMIME\r\n250 SMTPUTF8\r\n",
            b"HELO" | b"MAIL" | b"RCPT" | b"RSET" | b"NOOP" => "250 OK\r\n",
            b"DATA" => {
                writer.write_all(b"354 Go on\r\n").await?;
                inbox.store_email(&read_data(&mut reader).await?);
                "250 OK\r\n"
            }
            b"QUIT" => return writer.write_all(b"221 Bye\r\n").await,
            // Closing keeps a web page from sending commands in the body of a request.
            _ => return writer.write_all(b"421 Unknown command\r\n").await,
        };
        writer.write_all(reply.as_bytes()).await?;
    }
}

async fn read_line(reader: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    match reader.read_until(b'\n', &mut line).await? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(line),
    }
}

/// Reads up to the line with a single dot, and removes the dots that escape others.
async fn read_data(reader: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut data = Vec::new();
    loop {
        let line = read_line(reader).await?;
        if line == b".\r\n" {
            return Ok(data);
        }
        data.extend(line.strip_prefix(b".").unwrap_or(&line));
    }
}
