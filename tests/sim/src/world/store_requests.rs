//! The requests of nodes on their way to the store, and its responses.

use super::queue::{Arrival, Event, OwnerId};
use super::store::Fault;
use super::{Span, World};
use broker::ObjectRequest;
use broker::tier::{Operation, Response};

impl World {
    pub(super) fn send_to_store(&mut self, owner_id: OwnerId, request: ObjectRequest) {
        let fault = if self.calm { None } else { self.store.fault(self.now) };
        let (short, long) = (self.store.rng.between(100, 20_000), self.store.rng.between(200_000, 5_000_000));
        let (short, long, operation) =
            (Span::from_micros(short), Span::from_micros(long), request.operation());
        let (name, arrival) = match fault {
            None => {
                return self
                    .at(short, Event::Store(Arrival { operation, sender: Some((owner_id, request)) }));
            }
            Some(Fault::Hangs) => {
                self.report.count("store hangs");
                return self.at(long, Event::Store(Arrival { operation, sender: Some((owner_id, request)) }));
            }
            Some(Fault::Fails) => ("store fails", None),
            Some(Fault::LosesResponse) => ("store loses a response", Some(short)),
            Some(Fault::Late) => ("store acts after a timeout", Some(long)),
        };
        self.report.count(name);
        if let Some(delay) = arrival {
            self.at(delay, Event::Store(Arrival { operation, sender: None }));
        }
        let (owner, mail) = request.finish(Err(format!("the {name}. Wait")));
        self.deliver(OwnerId { owner, ..owner_id }, mail, short * 2);
    }

    pub(super) fn arrive_at_store(&mut self, Arrival { operation, sender }: Arrival) -> Result<(), String> {
        if let Operation::Put(path, parts) = &operation
            && !broker::tier::is_mutable(path)
            && self.store.objects.0.get(path).is_some_and(|old| *old != parts.concat())
        {
            return Err(format!("the object {path} is overwritten"));
        }
        self.trace.event(self.now.as_nanos(), "store", || match &operation {
            Operation::Put(path, _) => format!("put {path}"),
            Operation::Get(..)
            | Operation::Scan(_)
            | Operation::Sizes(_)
            | Operation::List(_)
            | Operation::Folders(..)
            | Operation::Delete(_) => format!("{operation:?}"),
        });
        let mut response = if !self.calm && self.store.hides_a_manifest(&operation) {
            self.report.count("store hides a manifest");
            Response::Content(None)
        } else {
            self.store.objects.apply(operation)
        };
        if !self.calm && self.store.hides_an_object(&mut response) {
            self.report.count("store hides an object");
        }
        if let Some((owner_id, request)) = sender {
            let (owner, mail) = request.finish(Ok(response));
            self.deliver(OwnerId { owner, ..owner_id }, mail, Span::from_micros(100));
        }
        Ok(())
    }
}
