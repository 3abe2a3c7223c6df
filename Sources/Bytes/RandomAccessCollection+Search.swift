extension RandomAccessCollection where Index == Int {
    /// Position of the first element for which `isBefore` is false; `endIndex` if there is none. Elements for which it
    /// is true must come first.
    @inlinable @inline(__always) package func lowerBound(_ isBefore: (Element) -> Bool) -> Int {
        var low = startIndex
        var high = endIndex
        while low < high {
            let middle = low + (high - low) / 2
            if isBefore(self[middle]) { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
