//! SQL statements, and their results as a stream of events.

use std::time::Duration;

use tokio::time::timeout;

use crate::client::{Client, json_body};
use crate::connection::Body;
use crate::endpoint::Endpoint;
use crate::error::{AttemptError, ClientError};
use crate::wire::{SqlEvent, SqlRequest, SqlResponse};

/// Maximum size of one event. A row may hold several values of a megabyte, each escaped.
const MAX_EVENT_BYTES: usize = 64 << 20;
/// How long a response may be silent. A node sends an empty line every 15 s while a statement runs.
const SILENCE: Duration = Duration::from_secs(45);

impl Client {
    /// Runs statements and returns all their rows. A statement that fails is reported in the response.
    ///
    /// # Errors
    /// No node accepts the request; [`ClientError::Unknown`] if the statements may have run.
    pub async fn sql(&self, request: &SqlRequest) -> Result<SqlResponse, ClientError> {
        let (mut stream, mut events) = (self.sql_stream(request).await?, Vec::new());
        while let Some(event) = stream.next().await? {
            events.push(event);
        }
        Ok(events.into_iter().collect())
    }

    /// Like [`sql`](Self::sql), but returns the rows as they arrive. Dropping the stream cancels the statement.
    ///
    /// # Errors
    /// As [`sql`](Self::sql).
    pub async fn sql_stream(&self, request: &SqlRequest) -> Result<SqlStream, ClientError> {
        let request = json_body("/v1/sql".to_owned(), &SqlRequest { stream: true, ..request.clone() });
        let (endpoint, body) = self.exchange().open_stream(&request, None).await?;
        Ok(SqlStream { client: self.clone(), endpoint, body: Some(body), buffer: Vec::new() })
    }
}

/// The events of a response, in order.
#[derive(Debug)]
pub struct SqlStream {
    client: Client,
    endpoint: Endpoint,
    /// `None` after the last event.
    body: Option<Body>,
    buffer: Vec<u8>,
}

impl SqlStream {
    /// Returns the next event, or `None` after [`SqlEvent::End`].
    ///
    /// # Errors
    /// [`ClientError::Unknown`] if the response was cut short.
    pub async fn next(&mut self) -> Result<Option<SqlEvent>, ClientError> {
        self.read().await.map_err(|reason| ClientError::Unknown {
            last: AttemptError::Broken { endpoint: self.endpoint.to_string(), reason },
        })
    }

    async fn read(&mut self) -> Result<Option<SqlEvent>, String> {
        let mut searched = 0;
        while let Some(body) = &mut self.body {
            if let Some(end) = self.buffer[searched..].iter().position(|&byte| byte == b'\n') {
                let line: Vec<u8> = self.buffer.drain(..=searched + end).collect();
                searched = 0;
                if line.len() == 1 {
                    continue;
                }
                let event =
                    serde_json::from_slice(&line).map_err(|error| format!("invalid event: {error}"))?;
                if matches!(event, SqlEvent::End { .. }) {
                    self.finish().await;
                }
                return Ok(Some(event));
            }
            searched = self.buffer.len();
            if searched > MAX_EVENT_BYTES {
                return Err(format!("an event exceeds {MAX_EVENT_BYTES} bytes"));
            }
            let read = timeout(SILENCE, body.read(&mut self.buffer)).await;
            if !read.map_err(|_| "timed out reading the response")?.map_err(|error| error.to_string())? {
                return Err("the response ended early".to_owned());
            }
        }
        Ok(None)
    }

    /// Keeps the connection for the next request, if the response ends as it should.
    async fn finish(&mut self) {
        let Some(mut body) = self.body.take() else { return };
        if matches!(timeout(SILENCE, body.read(&mut self.buffer)).await, Ok(Ok(false))) {
            self.client.exchange().recycle(&self.endpoint, body);
        }
    }
}
