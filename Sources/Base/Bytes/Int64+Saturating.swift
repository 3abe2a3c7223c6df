extension Int64 {
    /// Adds `other`, and clamps the sum to the range of `Int64`. Clients and settings may give extreme times.
    package func saturatingAdding(_ other: Int64) -> Int64 {
        let (sum, overflow) = addingReportingOverflow(other)
        return overflow ? (other < 0 ? .min : .max) : sum
    }
}
