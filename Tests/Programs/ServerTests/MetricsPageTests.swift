import HoldfastBytes
import HoldfastGatewayCore
import HoldfastPorts
import HoldfastSystemIO
import HoldfastTestTiers
import Testing

@testable import HoldfastMonitoring

@Suite struct MetricsPageTests {
    @Test func helpComesOncePerName() {
        var page = MetricsPage()
        page.gauge("role", "the role", 1, labels: "role=\"leader\"")
        page.gauge("role", "the role", 0, labels: "role=\"follower\"")
        page.counter("requests_total", "requests", 7)
        #expect(
            page.text == """
                # HELP role the role
                # TYPE role gauge
                role{role="leader"} 1
                role{role="follower"} 0
                # HELP requests_total requests
                # TYPE requests_total counter
                requests_total 7

                """)
    }

    /// The group "small" has 3 partitions. At most 50,000 partitions have a series of their own.
    @Test(.slow, arguments: [(49_997, 50_000), (49_998, 3)]) func largeGroupsHaveOnlySums(partitions: Int, series: Int)
    {
        func lags(_ count: Int) -> [GroupMetrics.PartitionLag] {
            (0..<UInt32(count)).map { ("t", $0, GroupLag(records: 1)) }
        }
        var page = MetricsPage()
        GroupMetrics(groups: [("large", 1, nil, lags(partitions)), ("small", 1, nil, lags(3))]).add(to: &page)
        let lines = page.text.utf8.split(separator: UInt8(ascii: "\n"))
        #expect(lines.count { $0.starts(with: "holdfast_group_lag{".utf8) } == series)
        let sum = #"holdfast_group_topic_lag{group="large",topic="t"} \#(partitions)"#
        #expect(lines.contains { $0.elementsEqual(sum.utf8) })
    }

    @Test func bucketsAreCumulative() {
        let histogram = LogLinearHistogram()
        for value in [1, 5, 100, 1000, 1000] as [UInt64] { histogram.record(value) }
        var page = MetricsPage()
        page.histogram("h", "values", histogram.snapshot(), .counts)
        #expect(page.text.contains("h_bucket{le=\"1.0\"} 1\nh_bucket{le=\"3.0\"} 1\nh_bucket{le=\"7.0\"} 2\n"))
        #expect(page.text.contains("h_bucket{le=\"1023.0\"} 5\n"))
        #expect(page.text.contains("h_bucket{le=\"+Inf\"} 5\n"))
        #expect(page.text.contains("h_sum 2106.0\nh_count 5\n"))
    }

    /// Prometheus adds up the buckets of several nodes and computes rates. So all buckets must exist from the start.
    @Test(arguments: [HistogramScale.seconds, .bytes, .counts])
    func bucketsAreTheSameWhateverWasRecorded(_ scale: HistogramScale) {
        func buckets(_ values: [UInt64]) -> [(bound: Substring, count: Int?)] {
            let histogram = LogLinearHistogram()
            for value in values { histogram.record(value) }
            var page = MetricsPage()
            page.histogram("h", "values", histogram.snapshot(), scale)
            return page.text.split(separator: "\n").filter { $0.hasPrefix("h_bucket") }.map { line in
                let parts = line.split(separator: "\"")
                return (parts[1], Int(parts[2].dropFirst(2)))
            }
        }
        let largest = UInt64(1) << scale.bits.upperBound - 1
        let (empty, full) = (buckets([]), buckets([0, 1, 70_000, largest, largest]))
        #expect(empty.map(\.bound) == full.map(\.bound) && full.last?.bound == "+Inf")
        #expect(empty.allSatisfy { $0.count == 0 })
        // The largest values are in the last bucket with a bound, not only in the one without.
        #expect(full.suffix(3).map(\.count) == [3, 5, 5])
    }
}
