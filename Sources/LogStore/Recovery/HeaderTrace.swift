import HoldfastBytes

/// Valid entry header that a search found after damaged bytes.
struct HeaderTrace {
    let position: UInt64
    let index: UInt64
    let mark: UInt64
    let epoch: UInt32
    let previous: EntryIdentity

    /// Total size of the payloads before this header, in bytes, plus a constant. A later entry cannot have a smaller
    /// value: if it does, its header or the earlier one is in the wrong place.
    fileprivate var slack: Int64 { Int64(position) - Int64(index) * Int64(EntryHeader.size) }

    /// Selects the headers that are probably in their right places. A disk may have written a copy of a header to a
    /// wrong offset. Such a copy does not fit most other headers. So the result is the longest series in which indexes
    /// and offsets rise, with enough room between two headers for the entries between them. Of two equally long series,
    /// it is the one at higher offsets: the other one is probably made of copies that overwrote the lost headers.
    static func longestSeries(of traces: [HeaderTrace]) -> [HeaderTrace] {
        let order = traces.indices.sorted {
            (traces[$1].index, traces[$0].position) < (traces[$0].index, traces[$1].position)
        }
        // `heads[n]` is the first header of the best series of n + 1 headers. In the best series, this header has the
        // highest `slack`: only headers with the same or a lower `slack` can be put in front of it.
        var heads: [Int] = []
        var next = [Int?](repeating: nil, count: traces.count)
        for trace in order {
            let length = heads.lowerBound { traces[$0].slack >= traces[trace].slack }
            if length > 0 { next[trace] = heads[length - 1] }
            if length == heads.count { heads.append(trace) } else { heads[length] = trace }
        }
        var series: [HeaderTrace] = []
        var current = heads.last
        while let trace = current {
            series.append(traces[trace])
            current = next[trace]
        }
        return series
    }
}
