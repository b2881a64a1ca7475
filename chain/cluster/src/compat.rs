//! Writes whose results say nothing of additions and rules.
#![expect(missing_docs, reason = "each is documented on its successor")]

use crate::Replica;
use crate::api::{Committed, SubmitError, Write, without_details};
use crate::forward::{Caller, Denied, Forwarder};

type Outcome = Result<Committed, SubmitError>;

impl Replica {
    #[deprecated(note = "use `submit_detailed`")]
    pub async fn submit(&self, write: Write) -> Outcome {
        without_details(self.submit_detailed(write).await)
    }

    #[deprecated(note = "use `submit_many_detailed`")]
    pub async fn submit_many(&self, writes: Vec<Write>) -> Vec<Outcome> {
        self.submit_many_detailed(writes).await.into_iter().map(without_details).collect()
    }
}

impl Forwarder {
    #[deprecated(note = "use `submit_detailed`")]
    pub async fn submit(&self, write: Write) -> Outcome {
        without_details(self.submit_detailed(write).await)
    }

    #[deprecated(note = "use `submit_many_detailed`")]
    pub async fn submit_many(&self, writes: Vec<Write>) -> Vec<Outcome> {
        self.submit_many_detailed(writes).await.into_iter().map(without_details).collect()
    }

    #[deprecated(note = "use `submit_for_detailed`")]
    pub async fn submit_for(&self, caller: Caller, writes: Vec<Write>) -> Result<Vec<Outcome>, Denied> {
        Ok(self.submit_for_detailed(caller, writes).await?.into_iter().map(without_details).collect())
    }
}
