import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastReports
import HoldfastSystemIO
import Testing

@testable import HoldfastAdminCore
@testable import HoldfastMonitoring

@Suite struct AlarmTests {
    private func alarm(_ code: AlarmCode, _ level: Alarm.Level = .yellow, queue: ByteString = "q") -> Alarm {
        Alarm(code: code, level: level, subject: .init(kind: .queue, name: queue, host: "/"), text: "T.", advice: "A.")
    }

    /// Reports that node 1 has collected. A node without a document does not answer.
    private func reports(_ documents: [Document?], leader: NodeID?) -> ClusterReports {
        let members = documents.enumerated().map {
            ClusterReports.Member(id: NodeID(UInt32($0 + 1)), isConnected: false, report: $1.map { Report($0) })
        }
        return ClusterReports(members: members, collector: NodeID(1), leader: leader, best: Report(documents[0] ?? [:]))
    }

    @Test func theAlarmsOfEachNodeCountButOnlyTheLeadersAlarmsAboutTheCluster() {
        let full = Alarm(code: .quotaUsedUp, node: NodeID(2), text: "Full.", advice: "Look.")
        let leader: Document = ["clusterAlarms": [alarm(.queueGrows), alarm(.intakeStopped, .red)]]
        let follower: Document = ["nodeAlarms": [full], "clusterAlarms": [alarm(.backupOverdue)]]
        let health = ClusterHealth(reports([leader, follower], leader: NodeID(1)).alarms, nodeCount: 2)
            .document.jsonValue
        let alarms = Alarm.list(in: Report<OverviewFields>(json: health).alarms)
        #expect(health["health"]?.text == "red")
        #expect(alarms.map(\.code) == [.intakeStopped, .quotaUsedUp])
        #expect(alarms.map(\.node) == [nil, NodeID(2)])
        #expect(health["notices"]?.elements.map { $0["name"]?.text } == ["q"])
    }

    @Test func aNoticeKeepsTheColourButNotTheWordsThatAllIsWell() {
        let health = ClusterHealth([alarm(.hungConsumer)], nodeCount: 3).document.jsonValue
        #expect(health["health"]?.text == "green")
        #expect(health["summary"]?.text == "No alarms, and all 3 nodes are up. There is 1 notice.")
    }

    @Test func clientsAreSaidToBeServedOnlyIfNoAlarmSpeaksAgainstIt() {
        func isServed(_ alarms: [(AlarmCode, Int)], nodeCount: Int = 3) -> Bool {
            let all = alarms.map { Alarm(code: $0, node: NodeID(UInt32($1)), text: "T.", advice: "A.") }
            return ClusterHealth(all, nodeCount: nodeCount).document.summary.contains("still being served")
        }
        #expect(isServed([(.nodeDown, 2)]) && isServed([(.behind, 2), (.diskStalled, 2), (.clock, 3)]))
        #expect(!isServed([(.nodeDown, 2), (.diskStalled, 3)]) && !isServed([(.diskStalled, 1)], nodeCount: 1))
        for code in [AlarmCode.queueRefuses, .quotaUsedUp, .tooFewCopies, .shardUnreachable, .halfMessagesFull] {
            #expect(isServed([(.nodeDown, 2), (code, 1)]) == false)
        }
    }

    @Test func aRiskIsGreenAndALossIsYellow() {
        let colours = [AlarmCode.retentionNearsGroup, .unroutable, .queueDrops].map {
            ClusterHealth([alarm($0)], nodeCount: 3).document.jsonValue["health"]?.text
        }
        #expect(colours == ["green", "yellow", "yellow"])
    }

    @Test func writesThatWaitLongForACommitAreRed() {
        #expect(Alarm.ofCommits(wait: .seconds(9)).isEmpty)
        #expect(Alarm.ofCommits(wait: .seconds(10)).map(\.level) == [.red])
    }

    @Test func aNodeWithoutALeaderSpeaksOnlyForItself() {
        let alarms = reports([["clusterAlarms": [alarm(.backupOverdue)]], nil, nil], leader: nil).alarms
        #expect(alarms.map(\.code) == [.noLeader, .nodeDown, .nodeDown])
        #expect(alarms[0].text.hasPrefix("Node 1 has no leader"))
        #expect(alarms[1].text == "Node 2 is not responding to node 1.")
        let advice = alarms.map(\.advice).joined()
        #expect(!advice.contains("recover") && !advice.contains("remove"))
    }

    @Test func aLostNodeHasOneRecipe() {
        let recipe = NodeError.replacementAdvice(for: NodeID(3))
        #expect(reports([[:], [:], nil], leader: NodeID(1)).alarms.map { $0.advice.hasSuffix(recipe) } == [true])
        #expect(NodeError.wrongDataDirectory(NodeID(3)).description.contains(recipe))
    }

    @Test func anEmptyNodeIsNotDown() {
        let members = [
            ClusterReports.Member(id: NodeID(1), isConnected: false, report: [:]),
            ClusterReports.Member(id: NodeID(2), isConnected: false, isEmpty: true, report: nil),
            ClusterReports.Member(id: NodeID(3), isConnected: false, report: nil),
        ]
        let reports = ClusterReports(
            members: members, collector: NodeID(1), leader: nil, best: [:], adviceForEmptyNodes: "Start node 3.")
        #expect(reports.alarms.map(\.code) == [.noLeader, .nodeEmpty, .nodeDown])
        #expect(reports.alarms[0].advice == "Start node 3.")
    }

    @Test func anIsolatedNodeIsCutOff() {
        let link: Document = ["node": 3, "reachable": false, "cut": true]
        let report: Document = ["status": ["links": [link]] as Document]
        let alarms = reports([report, report, nil], leader: NodeID(1)).alarms
        #expect(alarms.map(\.text) == ["Node 3 is cut off from the other nodes."])
        #expect(reports([report, [:], [:]], leader: NodeID(1)).alarms.map(\.code) == [.linkBroken])
    }

    @Test func theHistoryIsBoundedAndKeepsActiveAlarms() {
        var events = RecentEvents()
        for time: Int64 in 0..<150 {
            events.update([alarm(.unroutable), alarm(.queueGrows, queue: "\(time)")], time: time)
        }
        let all = RecentEvents.merge(events.documents)
        #expect(all.count == RecentEvents.maximumCount + 2)
        #expect(all.last?.code == "unroutable")
    }

    @Test func aDiscardRaisesAnAlarmForAWhile() {
        var watch = DiscardWatch()
        for second in 1...5 { watch.sample(unconfirmed: 0, acksZero: 7, oneway: 0, now: .zero + .seconds(second)) }
        let counts = [10, 11].map {
            watch.recent(on: NodeID(1), within: .seconds(10), now: .zero + .seconds($0)).map(\.count)
        }
        #expect(counts == [[7], []])
    }

    @Test func aSubjectWithAnOddNameArrivesAtAnotherNode() {
        let sent = alarm(.hungConsumer, queue: ByteString(escaped: #"a\xFF\x5Cx41"#))
        #expect(Alarm.list(in: [sent.report]).map(\.subject) == [sent.subject])
    }

    @Test func theAlarmsOfLowDisksSayHowManyBytesAreMissing() {
        #expect(Alarm.intakeStopped(missingBytes: 77).text.contains("at least 77 more free bytes"))
        #expect(Alarm.diskLow(on: NodeID(1), free: 500, minimum: 800).advice.hasPrefix("Free 500 bytes on"))
    }

    @Test(arguments: [(1, 0), (-9, 0), (10, 1), (800, 1), (-80, 1)])
    func clocksRaiseAlarmsFromTenSecondsOn(seconds: Int, count: Int) {
        #expect(Alarm.ofClock(of: NodeID(3), error: .seconds(seconds)).count { $0.node == NodeID(3) } == count)
        #expect(Alarm.ofClocks(uncertainty: .seconds(abs(seconds))).count == count)
    }

    @Test func aNewLeaderKeepsAnAlarmUntilItFindsItOrTheTimeHasPassed() {
        var inheritance = InheritedAlarms()
        func queues(own: [Alarm], term: UInt64 = 2, at seconds: Int) -> [ByteString?] {
            inheritance.complete(own, term: term, now: .zero + .seconds(seconds)) { _ in .seconds(20) }
                .map { $0.subject?.name }
        }
        inheritance.remember([alarm(.hungConsumer, queue: "a"), alarm(.hungConsumer, queue: "b")], now: .zero)
        #expect(queues(own: [], at: 1) == ["a", "b"])
        #expect(queues(own: [alarm(.hungConsumer, queue: "a")], at: 2) == ["a", "b"])
        #expect(queues(own: [], at: 3) == ["b"])
        #expect(queues(own: [], at: 20) == [])
        #expect(queues(own: [], term: 3, at: 21) == [])
    }
}
