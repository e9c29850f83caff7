//! Avro container files, as far as manifests need them. Fields are found by Iceberg's field ids.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::{Read, Write};

use serde_json::{Value, json};

use crate::error::{IcebergError, IcebergResult};
use crate::limits::{AVRO_BLOCK_BYTES, AVRO_BLOCK_BYTES_MAX, AVRO_VALUES_MAX};

const MAGIC: &[u8] = b"Obj\x01";

/// Encoded Avro values.
#[derive(Default)]
pub(crate) struct ContainerOutput(pub Vec<u8>);

impl ContainerOutput {
    pub fn long(&mut self, value: i64) {
        let mut rest = (value << 1 ^ value >> 63) as u64;
        while rest >= 0x80 {
            self.0.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        self.0.push(rest as u8);
    }

    pub fn bytes(&mut self, bytes: &[u8]) {
        self.long(bytes.len() as i64);
        self.0.extend_from_slice(bytes);
    }

    pub fn boolean(&mut self, value: bool) {
        self.0.push(u8::from(value));
    }

    /// A union of null and one type.
    pub fn optional<T>(&mut self, value: Option<T>, write: impl FnOnce(&mut Self, T)) {
        self.long(i64::from(value.is_some()));
        if let Some(value) = value {
            write(self, value);
        }
    }

    pub fn array<T>(&mut self, items: &[T], mut write: impl FnMut(&mut Self, &T)) {
        if !items.is_empty() {
            self.long(items.len() as i64);
            items.iter().for_each(|item| write(self, item));
        }
        self.long(0);
    }
}

/// The schema of a field.
pub(crate) fn required_field(id: i32, name: &str, kind: Value) -> Value {
    json!({"name": name, "type": kind, "field-id": id})
}

/// The schema of a field that can be null.
pub(crate) fn optional_field(id: i32, name: &str, kind: Value) -> Value {
    json!({"name": name, "type": ["null", kind], "default": null, "field-id": id})
}

/// A container file with deflated blocks. `marker` separates them, and should be random.
pub(crate) fn write_container<T>(
    schema: &Value,
    metadata: &[(&str, String)],
    marker: u128,
    records: &[T],
    mut write: impl FnMut(&mut ContainerOutput, &T) -> IcebergResult<()>,
) -> IcebergResult<Vec<u8>> {
    let mut file = ContainerOutput(MAGIC.to_vec());
    let mut header = vec![("avro.schema", schema.to_string()), ("avro.codec", "deflate".into())];
    header.extend_from_slice(metadata);
    file.array(&header, |out, (name, value)| {
        out.bytes(name.as_bytes());
        out.bytes(value.as_bytes());
    });
    file.0.extend(marker.to_le_bytes());
    let mut block = ContainerOutput::default();
    let mut first = 0;
    for (index, record) in records.iter().enumerate() {
        write(&mut block, record)?;
        if block.0.len() >= AVRO_BLOCK_BYTES || index + 1 == records.len() {
            let mut encoder =
                flate2::write::DeflateEncoder::new(Vec::new(), flate2::Compression::new(3));
            encoder.write_all(&block.0).map_err(IcebergError::invalid)?;
            file.long((index + 1 - first) as i64);
            file.bytes(&encoder.finish().map_err(IcebergError::invalid)?);
            file.0.extend(marker.to_le_bytes());
            block.0.clear();
            first = index + 1;
        }
    }
    Ok(file.0)
}

/// A decoded value.
#[derive(Debug)]
pub(crate) enum ManifestDatum<'a> {
    Null,
    /// Also a boolean.
    Long(i64),
    Double(f64),
    Bytes(&'a [u8]),
    Array(Vec<ManifestDatum<'a>>),
    /// The fields with their ids.
    Record(Vec<(i64, ManifestDatum<'a>)>),
}

impl<'a> ManifestDatum<'a> {
    /// A field of a record. It is null if the writer did not know it.
    pub fn field(&self, id: i32) -> &Self {
        let Self::Record(fields) = self else { return &Self::Null };
        let found = fields.iter().find(|(known, _)| *known == i64::from(id));
        found.map_or(&Self::Null, |(_, value)| value)
    }

    pub fn long(&self) -> Option<i64> {
        if let Self::Long(value) = self { Some(*value) } else { None }
    }

    /// A number that is not negative.
    pub fn count(&self) -> Option<u64> {
        u64::try_from(self.long()?).ok()
    }

    pub fn bytes(&self) -> Option<&'a [u8]> {
        if let Self::Bytes(bytes) = self { Some(bytes) } else { None }
    }

    pub fn text(&self) -> Option<&'a str> {
        std::str::from_utf8(self.bytes()?).ok()
    }

    pub fn items(&self) -> Option<&[Self]> {
        if let Self::Array(items) = self { Some(items) } else { None }
    }
}

/// The writer's schema. The JSON parser has bounded its depth.
enum DatumShape {
    Null,
    Boolean,
    Long,
    Float,
    Double,
    Bytes,
    Fixed(usize),
    Array(Box<DatumShape>),
    Union(Vec<DatumShape>),
    Record(Vec<(i64, DatumShape)>),
}

impl DatumShape {
    /// `sizes` has the fixed types so far, the only named types that manifests repeat.
    fn parse(json: &Value, sizes: &mut BTreeMap<String, usize>) -> Option<Self> {
        if let Some(branches) = json.as_array() {
            let shapes = branches.iter().map(|branch| Self::parse(branch, sizes));
            return shapes.collect::<Option<_>>().map(Self::Union);
        }
        Some(match json.as_str().or(json["type"].as_str())? {
            "null" => Self::Null,
            "boolean" => Self::Boolean,
            "int" | "long" | "enum" => Self::Long,
            "float" => Self::Float,
            "double" => Self::Double,
            "bytes" | "string" => Self::Bytes,
            "fixed" => {
                let size = usize::try_from(json["size"].as_u64()?).ok()?;
                sizes.insert(json["name"].as_str()?.to_owned(), size);
                Self::Fixed(size)
            }
            "array" => Self::Array(Box::new(Self::parse(&json["items"], sizes)?)),
            "map" => {
                let entry = vec![(-1, Self::Bytes), (-1, Self::parse(&json["values"], sizes)?)];
                Self::Array(Box::new(Self::Record(entry)))
            }
            "record" => {
                let fields = json["fields"].as_array()?.iter().map(|field| {
                    let id = field["field-id"].as_i64().unwrap_or(-1);
                    Some((id, Self::parse(&field["type"], sizes)?))
                });
                Self::Record(fields.collect::<Option<_>>()?)
            }
            name => Self::Fixed(*sizes.get(name)?),
        })
    }
}

struct ContainerInput<'a> {
    rest: &'a [u8],
    /// The values that the current record may still have.
    budget: usize,
}

impl<'a> ContainerInput<'a> {
    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        self.rest.split_off(..length)
    }

    fn long(&mut self) -> Option<i64> {
        let mut value = 0_u64;
        for shift in (0..64).step_by(7) {
            let byte = *self.rest.split_off_first()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some((value >> 1) as i64 ^ -((value & 1) as i64));
            }
        }
        None
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.long()?).ok()?;
        self.take(length)
    }

    fn datum(&mut self, shape: &DatumShape) -> Option<ManifestDatum<'a>> {
        self.budget = self.budget.checked_sub(1)?;
        Some(match shape {
            DatumShape::Null => ManifestDatum::Null,
            DatumShape::Boolean => ManifestDatum::Long(i64::from(self.take(1)?[0])),
            DatumShape::Long => ManifestDatum::Long(self.long()?),
            DatumShape::Float => {
                ManifestDatum::Double(f32::from_le_bytes(self.take(4)?.try_into().ok()?).into())
            }
            DatumShape::Double => {
                ManifestDatum::Double(f64::from_le_bytes(self.take(8)?.try_into().ok()?))
            }
            DatumShape::Bytes => ManifestDatum::Bytes(self.bytes()?),
            DatumShape::Fixed(size) => ManifestDatum::Bytes(self.take(*size)?),
            DatumShape::Array(item) => ManifestDatum::Array(self.array(item)?),
            DatumShape::Union(branches) => {
                let branch = branches.get(usize::try_from(self.long()?).ok()?)?;
                self.datum(branch)?
            }
            DatumShape::Record(fields) => {
                let mut values = Vec::with_capacity(fields.len());
                for (id, field) in fields {
                    values.push((*id, self.datum(field)?));
                }
                ManifestDatum::Record(values)
            }
        })
    }

    fn array(&mut self, item: &DatumShape) -> Option<Vec<ManifestDatum<'a>>> {
        let mut items = Vec::new();
        loop {
            let count = self.long()?;
            if count == 0 {
                return Some(items);
            }
            if count < 0 {
                // The size of the block.
                self.long()?;
            }
            for _ in 0..count.unsigned_abs() {
                items.push(self.datum(item)?);
            }
        }
    }
}

/// Calls `visit` for each record of a container file. It returns `None` for a malformed one.
pub(crate) fn read_container(
    file: &[u8],
    mut visit: impl FnMut(&ManifestDatum<'_>) -> Option<()>,
) -> IcebergResult<()> {
    let damaged = || IcebergError::invalid("the Avro file is damaged, or lacks a field of Iceberg");
    let rest = file.strip_prefix(MAGIC).ok_or_else(damaged)?;
    let mut input = ContainerInput { rest, budget: AVRO_VALUES_MAX };
    let pair = DatumShape::Record(vec![(0, DatumShape::Bytes), (1, DatumShape::Bytes)]);
    let header = input.array(&pair).ok_or_else(damaged)?;
    let value =
        |name| header.iter().find(|pair| pair.field(0).text() == Some(name))?.field(1).text();
    let schema: Option<Value> =
        value("avro.schema").and_then(|text| serde_json::from_str(text).ok());
    let shape = schema.and_then(|schema| DatumShape::parse(&schema, &mut BTreeMap::new()));
    let shape = shape.ok_or_else(damaged)?;
    let codec = value("avro.codec").unwrap_or("null");
    let marker = input.take(16).ok_or_else(damaged)?;
    while !input.rest.is_empty() {
        let count = input.long().ok_or_else(damaged)?;
        let block = decompress(codec, input.bytes().ok_or_else(damaged)?)?;
        if input.take(16) != Some(marker) || !(0..=block.len() as i64).contains(&count) {
            return Err(damaged());
        }
        let mut records = ContainerInput { rest: &block, budget: 0 };
        for _ in 0..count {
            records.budget = AVRO_VALUES_MAX;
            records.datum(&shape).and_then(|record| visit(&record)).ok_or_else(damaged)?;
        }
        if !records.rest.is_empty() {
            return Err(damaged());
        }
    }
    Ok(())
}

fn decompress<'a>(codec: &str, block: &'a [u8]) -> IcebergResult<Cow<'a, [u8]>> {
    let too_large = || IcebergError::invalid("a block of the Avro file is too large");
    let decoder: Box<dyn Read + 'a> = match codec {
        "null" => return Ok(Cow::Borrowed(block)),
        "deflate" => Box::new(flate2::bufread::DeflateDecoder::new(block)),
        "zstandard" => Box::new(zstd::Decoder::with_buffer(block).map_err(IcebergError::invalid)?),
        "snappy" => {
            // A checksum follows. No element of Snappy grows more than 22-fold.
            let block = &block[..block.len().saturating_sub(4)];
            let length = snap::raw::decompress_len(block).map_err(IcebergError::invalid)?;
            if length > AVRO_BLOCK_BYTES_MAX.min(block.len() * 32) {
                return Err(too_large());
            }
            let plain = snap::raw::Decoder::new().decompress_vec(block);
            return plain.map(Cow::Owned).map_err(IcebergError::invalid);
        }
        _ => {
            return Err(IcebergError::invalid(format!(
                "the Avro codec {codec} is not supported: rewrite the manifests with gzip, zstd or snappy"
            )));
        }
    };
    let mut plain = Vec::new();
    let mut bounded = decoder.take(AVRO_BLOCK_BYTES_MAX as u64 + 1);
    bounded.read_to_end(&mut plain).map_err(IcebergError::invalid)?;
    if plain.len() > AVRO_BLOCK_BYTES_MAX { Err(too_large()) } else { Ok(Cow::Owned(plain)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One record with a list of the numbers 1 and -2, whose block states its size.
    fn container(codec: &str, compress: fn(&[u8]) -> Vec<u8>) -> Vec<u8> {
        let list = json!({"type": "array", "items": "long"});
        let schema =
            json!({"type": "record", "name": "r", "fields": [optional_field(9, "n", list)]});
        let mut file = ContainerOutput(MAGIC.to_vec());
        file.array(&[["avro.schema", &schema.to_string()], ["avro.codec", codec]], |out, pair| {
            pair.iter().for_each(|text| out.bytes(text.as_bytes()));
        });
        file.0.extend([7; 16]);
        file.long(1);
        file.bytes(&compress(&[2, 3, 4, 2, 3, 0]));
        file.0.extend([7; 16]);
        file.0
    }

    fn numbers(file: &[u8]) -> IcebergResult<Vec<i64>> {
        let mut numbers = Vec::new();
        read_container(file, |record| {
            numbers.extend(record.field(9).items()?.iter().filter_map(ManifestDatum::long));
            Some(())
        })?;
        Ok(numbers)
    }

    #[test]
    fn the_codecs_of_other_writers_are_read() {
        let snappy = |plain: &[u8]| {
            [snap::raw::Encoder::new().compress_vec(plain).unwrap(), vec![0; 4]].concat()
        };
        let zstandard = |plain: &[u8]| zstd::encode_all(plain, 1).unwrap();
        assert_eq!(numbers(&container("snappy", snappy)), Ok(vec![1, -2]));
        assert_eq!(numbers(&container("zstandard", zstandard)), Ok(vec![1, -2]));
        assert!(numbers(&container("xz", <[u8]>::to_vec)).unwrap_err().message.contains("xz"));
    }

    #[test]
    fn a_flipped_bit_gives_an_error_or_as_few_values() {
        let whole = container("null", <[u8]>::to_vec);
        assert_eq!(numbers(&whole), Ok(vec![1, -2]));
        for bit in 0..whole.len() * 8 {
            let mut damaged = whole.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(numbers(&damaged).unwrap_or_default().len() <= 2, "{bit}");
        }
    }
}
