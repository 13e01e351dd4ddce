//! Reads only the records with some keys from the result of a job. The job's node has an index of their offsets.
//!
//! The records come from the topic. If the index is unavailable or names a record that is gone, the query reads the whole topic.

use crate::cluster::Cluster;
use crate::format::{Objects, Style};
use crate::parent::Parent;
use crate::pipeline::inputs::Input;
use crate::source::{Reader, Record, records_at};
use crate::stop::Stop;
use arrow::array::RecordBatch;

struct Found {
    topic: String,
    records: Option<Vec<Record>>,
}

/// `None` if the whole table has to be read.
pub(crate) fn open<'a>(
    Input { table, keys, .. }: &Input,
    cluster: Option<&'a Cluster>,
    parent: &Parent,
) -> Result<Option<Box<dyn Reader + 'a>>, Stop> {
    let Some((cluster, keys)) = cluster.zip(keys.as_ref()).filter(|_| table.start == sql::Start::Earliest)
    else {
        return Ok(None);
    };
    let output = cluster.ask(jobs::outputs)?.remove(&table.topic);
    let Some(output) = output.filter(|output| output.declaration == table.declaration()) else {
        return Ok(None);
    };
    let keys = encode(keys)?;
    let places = cluster.ask(async |admin| Ok(jobs::find_keys(admin, &output, &keys).await))?;
    let records = places.and_then(|places| {
        let records =
            records_at(cluster, &table.topic, &places).map_err(|stop| sql::Error::from(stop).message)?;
        records.ok_or_else(|| "a record in its index was deleted".to_owned())
    });
    match records {
        Ok(records) => Ok(Some(Box::new(Found { topic: table.topic.clone(), records: Some(records) }))),
        Err(cause) => Ok(parent
            .warn_once(format!("the lookup reads all of {}: {cause}", table.topic))
            .map(|()| None)?),
    }
}

/// The keys as a job writes them.
fn encode(keys: &RecordBatch) -> Result<Vec<String>, Stop> {
    let objects = Objects::new(keys.schema_ref().fields(), keys.columns(), Style::Sql)?;
    let encode = |row| {
        let mut key = String::new();
        objects.write(row, &mut key);
        key
    };
    Ok((0..keys.num_rows()).map(encode).collect())
}

impl Reader for Found {
    fn next(&mut self) -> Result<Option<Vec<Record>>, Stop> {
        Ok(self.records.take())
    }

    fn is_partitioned(&self) -> bool {
        true
    }

    fn name(&self) -> &str {
        &self.topic
    }
}
