import HoldfastBytes

/// Serial numbers of all producer ids that this log has assigned. None is assigned twice.
///
/// Each leader continues at a random number. So two logs with a common beginning assign different ids, whatever has
/// made them diverge. If two producers shared an id, the records of one would be acknowledged as duplicates.
struct SerialNumbers: Equatable, Sendable {
    static let bits: Int64 = 44
    /// Number of possible starts of a series. The 2^40 numbers above them leave room for the highest series.
    private static let starts: UInt64 = (1 << 44) - (1 << 40)

    /// Consecutive numbers that were assigned one after the other.
    fileprivate struct Series: Equatable, Sendable {
        let first: Int64
        var count: Int64
        /// Number of ids that were assigned before `first`.
        let ordinal: Int64

        var end: Int64 { first + count }
    }

    /// Series by ascending numbers, about one for each term that has assigned an id. They are never removed, because a
    /// producer may use its id after the expiry.
    private var series: [Series] = []
    private var next: Int64 = 0
    /// Number of assigned ids.
    private(set) var count: Int64 = 0

    mutating func startSeries(random: UInt64) { next = Int64(random % Self.starts) }

    mutating func assign() -> Int64 {
        var serial = next
        var position = series.lowerBound { $0.end <= serial }
        while position < series.count, series[position].first <= serial {
            serial = series[position].end
            position += 1
        }
        if ordinal(of: serial - 1) == count - 1 {
            series[position - 1].count += 1
        } else {
            series.insert(Series(first: serial, count: 1, ordinal: count), at: position)
        }
        next = serial + 1
        count += 1
        return serial
    }

    /// Number of ids that were assigned before `serial`; nil if this log has not assigned it.
    func ordinal(of serial: Int64) -> Int64? {
        let position = series.lowerBound { $0.end <= serial }
        guard position < series.count, series[position].first <= serial else { return nil }
        return series[position].ordinal + serial - series[position].first
    }

    fileprivate static func readNumber(from reader: inout ByteReader) throws(DecodeError) -> Int64 {
        let number: Int64 = try reader.read()
        guard number >> bits == 0 else { throw .badValue("serial number of a producer", number) }
        return number
    }
}

/// Byte layout: next number i64, list of series.
extension SerialNumbers: BinaryCodable {
    func encode(into writer: inout ByteWriter) { writer.write(next, series) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        next = try Self.readNumber(from: &reader)
        series = try reader.read()
        guard series.isAscending({ $0.end <= $1.first }) else { throw .badValue("order of producer ids", 0) }
        count = series.reduce(0) { $0 + $1.count }
    }
}

/// Byte layout: first number i64, count i64, ordinal i64.
extension SerialNumbers.Series: BinaryCodable {
    func encode(into writer: inout ByteWriter) { writer.write(first, count, ordinal) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        first = try SerialNumbers.readNumber(from: &reader)
        count = try SerialNumbers.readNumber(from: &reader)
        ordinal = try SerialNumbers.readNumber(from: &reader)
    }
}
