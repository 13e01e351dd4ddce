"""Record batches of format 2. Written here because the test needs batches that no client library would send."""

import gzip
import io
import struct
from dataclasses import dataclass

import cramjam
import google_crc32c

CODECS = ["uncompressed", "gzip", "snappy", "lz4", "zstd"]
LOG_APPEND_TIME, TRANSACTIONAL, CONTROL = 8, 16, 32
PREFIX = struct.Struct(">qiibI")
HEADER = struct.Struct(">hiqqqhii")
XERIAL = b"\x82SNAPPY\0" + struct.pack(">ii", 1, 1)


@dataclass(frozen=True)
class Record:
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: tuple[tuple[bytes | None, bytes | None], ...] = ()
    offset: int = -1


@dataclass(frozen=True)
class Batch:
    end: int
    size: int
    attributes: int
    max_timestamp: int
    producer: int
    records: list[Record]


def unsigned(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + unsigned(number >> 7)


def read_unsigned(stream: io.BytesIO) -> int:
    byte = stream.read(1)[0]
    return byte if byte < 128 else byte & 127 | read_unsigned(stream) << 7


def signed(number: int) -> bytes:
    return unsigned(number << 1 ^ number >> 63)


def read_signed(stream: io.BytesIO) -> int:
    number = read_unsigned(stream)
    return number >> 1 ^ -(number & 1)


def field(data: bytes | None) -> bytes:
    return signed(-1) if data is None else signed(len(data)) + data


def read_field(stream: io.BytesIO) -> bytes | None:
    length = read_signed(stream)
    return None if length < 0 else stream.read(length)


def compress(codec: int, plain: bytes) -> bytes:
    match CODECS[codec]:
        case "gzip":
            # Its size is among the recorded observations, so it must not depend on the system's zlib.
            return bytes(cramjam.gzip.compress(plain))
        case "snappy":
            block = bytes(cramjam.snappy.compress_raw(plain))
            return XERIAL + struct.pack(">i", len(block)) + block
        case "lz4":
            compressor = cramjam.lz4.Compressor(block_linked=False)
            compressor.compress(plain)
            return bytes(compressor.finish())
        case "zstd":
            return bytes(cramjam.zstd.compress(plain))
    return plain


def decompress(codec: int, payload: bytes) -> bytes:
    match CODECS[codec]:
        case "gzip":
            return gzip.decompress(payload)
        case "snappy":
            blocks, plain = io.BytesIO(payload.removeprefix(XERIAL)), b""
            while length := int.from_bytes(blocks.read(4)):
                plain += bytes(cramjam.snappy.decompress_raw(blocks.read(length)))
            return plain
        case "lz4":
            return bytes(cramjam.lz4.decompress(payload))
        case "zstd":
            return bytes(cramjam.zstd.decompress(payload))
    return payload


def encode(
    records: list[Record],
    attributes: int = 0,
    producer: tuple[int, int, int] = (-1, -1, -1),
    max_timestamp: int | None = None,
) -> bytes:
    """`producer` is the id, the epoch and the first sequence number."""
    base, plain = records[0].timestamp, b""
    for delta, record in enumerate(records):
        headers = signed(len(record.headers)) + b"".join(field(key) + field(value) for key, value in record.headers)
        position = signed(record.timestamp - base) + signed(delta)
        plain += field(b"\0" + position + field(record.key) + field(record.value) + headers)
    if max_timestamp is None:
        max_timestamp = max(record.timestamp for record in records)
    body = HEADER.pack(attributes, len(records) - 1, base, max_timestamp, *producer, len(records))
    body += compress(attributes & 7, plain)
    return PREFIX.pack(0, len(body) + 9, -1, 2, google_crc32c.value(body)) + body


def decode(data: bytes) -> list[Batch]:
    """The whole batches of a fetch response."""
    batches, position = [], 0
    while position + PREFIX.size <= len(data):
        base, length, _, _, crc = PREFIX.unpack_from(data, position)
        body = data[position + PREFIX.size : position + length + 12]
        position += length + 12
        if position > len(data):
            break
        assert google_crc32c.value(body) == crc, f"wrong checksum at offset {base}"
        attributes, last, first_time, max_time, producer, _, _, count = HEADER.unpack_from(body)
        stream, records = io.BytesIO(decompress(attributes & 7, body[HEADER.size :]) if count else b""), []
        for _ in range(count):
            read_signed(stream)
            stream.read(1)
            timestamp, offset = first_time + read_signed(stream), base + read_signed(stream)
            key, value = read_field(stream), read_field(stream)
            headers = tuple((read_field(stream), read_field(stream)) for _ in range(read_signed(stream)))
            records.append(Record(max_time if attributes & LOG_APPEND_TIME else timestamp, key, value, headers, offset))
        batches.append(Batch(base + last + 1, length + 12, attributes, max_time, producer, records))
    return batches
