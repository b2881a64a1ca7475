//! The status of a whole cluster, through one node.

use crate::client::Client;
use crate::error::ClientError;
use crate::request::Request;
use crate::wire;

impl Client {
    /// Returns the status of every member, as the leader collects it. Without a leader, the contacted node
    /// collects it itself. Members that hang can delay the response by up to 4.5 s.
    ///
    /// # Errors
    /// No node responds.
    pub async fn cluster(&self) -> Result<wire::ClusterView, ClientError> {
        self.json(&Request { once_per_node: true, ..Request::read("/v1/cluster".to_owned()) }).await
    }
}
