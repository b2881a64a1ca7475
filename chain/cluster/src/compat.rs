//! Earlier forms of methods, such as writes whose results say nothing of additions and rules.
#![expect(missing_docs, reason = "each is documented on its successor")]

use tensor_chain::log::HeldLog;
use tensor_chain::replicated::MayOmit;

use crate::Replica;
use crate::api::{AdminError, Committed, Export, SubmitError, Write, without_details};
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

    #[doc(hidden)]
    #[deprecated(note = "use `export_omitting`")]
    pub async fn export_after(&self, held: HeldLog) -> Result<Export, AdminError> {
        self.export_omitting(held, MayOmit::Nothing).await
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
