import HoldfastBytes

/// Bytes of a key, a value or a header.
///
/// A received payload shares the memory of the broker's whole response. To keep a small one for long, copy it:
/// `Payload(Array(payload))`.
public struct Payload: RandomAccessCollection, Hashable, Sendable, ExpressibleByStringInterpolation,
    CustomStringConvertible
{
    package let bytes: ByteSlice

    package init(sharing bytes: ByteSlice) { self.bytes = bytes }

    /// Copies `bytes`, such as an array or Foundation's `Data`.
    public init(_ bytes: some Collection<UInt8>) {
        self.bytes =
            bytes.withContiguousStorageIfAvailable(Self.copy)
            ?? Array(bytes).withUnsafeBufferPointer(Self.copy)
    }

    /// Encodes `text` as UTF-8.
    public init(_ text: String) { self.init(text.utf8) }
    /// Encodes a string literal as UTF-8.
    public init(stringLiteral text: String) { self.init(text) }

    private static func copy(_ buffer: UnsafeBufferPointer<UInt8>) -> ByteSlice {
        let storage = ByteStorage(capacity: buffer.count)
        storage.bytes.copyMemory(from: UnsafeRawBufferPointer(buffer))
        return ByteSlice(storage: storage, lower: 0, count: buffer.count)
    }

    /// Always 0.
    public var startIndex: Int { 0 }
    /// Position after the last byte.
    public var endIndex: Int { bytes.count }
    /// Size in bytes.
    public var count: Int { bytes.count }
    /// The byte at a position from 0. Stops the program if the position is out of range.
    public subscript(position: Int) -> UInt8 { bytes[position] }

    /// The bytes, decoded as UTF-8. Invalid bytes become replacement characters.
    public var text: String { bytes.text }
    /// Same as `text`.
    public var description: String { text }

    /// Passes the bytes to `body` without a copy. They are valid only during the call.
    /// - Throws: the error of `body`.
    public func withUnsafeBytes<Value>(_ body: (UnsafeRawBufferPointer) throws -> Value) rethrows -> Value {
        try withExtendedLifetime(bytes) { try body(bytes.unsafeBytes) }
    }

    /// Like `withUnsafeBytes`. A payload is always contiguous, so the result is never nil.
    /// - Throws: the error of `body`.
    public func withContiguousStorageIfAvailable<Value>(
        _ body: (UnsafeBufferPointer<UInt8>) throws -> Value
    ) rethrows -> Value? {
        try withUnsafeBytes { try $0.withMemoryRebound(to: UInt8.self, body) }
    }

    /// Hashes all bytes.
    public func hash(into hasher: inout Hasher) { withUnsafeBytes { hasher.combine(bytes: $0) } }
}

/// A value that can be sent. Strings and byte arrays are such values, and your own types can conform.
public protocol PayloadConvertible {
    /// The bytes to send.
    var payload: Payload { get }
}

extension PayloadConvertible where Self: Collection<UInt8> {
    /// A copy of the bytes.
    public var payload: Payload { Payload(self) }
}

extension Payload: PayloadConvertible {
    /// The payload itself, without a copy.
    public var payload: Payload { self }
}

extension String: PayloadConvertible {
    /// The text, encoded as UTF-8.
    public var payload: Payload { Payload(self) }
}

extension [UInt8]: PayloadConvertible {}
extension ArraySlice<UInt8>: PayloadConvertible {}

/// Header of a record or a message. A name may occur more than once.
public struct Header: Hashable, Sendable {
    /// Name of the header, which is sent as UTF-8.
    public var name: String
    /// Value of the header. Kafka distinguishes nil from an empty value.
    public var value: Payload?

    /// Makes a header from a string, bytes or another convertible value.
    public init(_ name: String, _ value: (any PayloadConvertible)?) {
        self.name = name
        self.value = value?.payload
    }
}
