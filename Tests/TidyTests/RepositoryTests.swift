import Testing

/// The rules, applied to this repository.
@Suite struct RepositoryTests {
    let repository = Repository.current

    @Test func modulesImportOnlyWhatIsBelowThem() {
        expectNone(repository.files.flatMap(ImportRule.check))
        expectNone(repository.files.flatMap(ImportRule.checkPortable))
    }

    @Test func theArchitecturePageShowsTheModulesOfTheManifest() {
        expectNone(ArchitectureRule.check(repository.files))
    }

    @Test func pureModulesAreDeterministic() {
        expectNone(repository.files.flatMap(PurityRule.check))
    }

    @Test func pureModulesNeverWalkOverADictionaryOrSet() {
        let modules = Dictionary(grouping: repository.files.filter(\.isSwift)) { $0.module ?? "" }
        expectNone(modules.values.flatMap { UnorderedRule.check(module: $0) })
    }

    @Test func noNameFromAClientIsAStringKey() {
        expectNone(repository.files.flatMap(KeyRule.check))
    }

    @Test func linesFunctionsAndFilesKeepTheirLimits() {
        let written = ["Sources", "Tests", "cluster", "docker"].flatMap { repository.files(below: $0) }
        expectNone(written.flatMap(LimitRule.check))
    }

    @Test func unitsOfTimeAreConvertedInOneFile() {
        expectNone(repository.files.flatMap(StructureRule.checkTimeUnits))
    }

    @Test func eachLineHasOneAssignment() {
        expectNone(repository.files.flatMap(AssignmentRule.check))
    }

    @Test func theCoreHidesItsPartsAndKnowsNoSpool() {
        expectNone(repository.files.flatMap(StructureRule.checkReplicaParts))
        expectNone(repository.files.flatMap(StructureRule.checkSpools))
    }

    @Test func proposalsHaveOneCaller() {
        expectNone(StructureRule.checkProposals(repository.files))
    }

    @Test func gatewaysDoNotReachIntoTheNode() {
        expectNone(repository.files.flatMap(StructureRule.checkGateway))
    }

    @Test func parsersWriteOnlyCheckedMemory() {
        expectNone(repository.files.flatMap(StructureRule.checkMemoryWrites))
    }

    @Test func reportsAreTyped() {
        expectNone(repository.files.flatMap(StructureRule.checkReports))
    }

    @Test func permissionsAreMadeInFewPlaces() {
        expectNone(repository.files.flatMap(StructureRule.checkPermissions))
        expectNone(StructureRule.checkNodePermissions(repository.files))
    }

    @Test func theServerNamesProtocolsOnlyInItsListOfGateways() {
        expectNone(repository.files.flatMap(StructureRule.checkServer))
    }

    @Test func nothingIsLeftUnfinishedOrTiedToAMachine() {
        expectNone(repository.files.flatMap(TextRule.check))
    }

    @Test func noErrorIsSwallowedAndNoTestSleeps() {
        expectNone(repository.files.flatMap(TextRule.checkCode))
    }

    @Test func theTopLevelHoldsOnlyWhatBelongsThere() {
        expectNone(TreeRule.checkTopLevel(repository.topLevel))
    }

    @Test func noModuleIsEmpty() {
        expectNone(TreeRule.checkPlaceholders(repository))
    }

    @Test func theManifestHasNoDependencies() throws {
        let manifest = try #require(repository.files.first { $0.path == "Package.swift" })
        expectNone(TreeRule.checkManifest(manifest))
    }

    @Test func everyFileIsUsed() {
        expectNone(DeadFileRule.checkSources(repository.files))
        expectNone(DeadFileRule.checkScripts(repository.files))
    }

    @Test func pagesReferOnlyToWhatExists() {
        let rule = MarkdownRule(repository)
        expectNone(rule.checkLinks() + rule.checkPaths())
    }

    @Test func pagesArePlainMarkdown() {
        expectNone(MarkdownRule(repository).checkSyntax())
    }

    @Test func eachPageIsInTheHandbookOrIsTheOnlyOneOfItsModule() {
        let rule = MarkdownRule(repository)
        expectNone(rule.checkReachability() + rule.checkModules())
    }

    /// Guards the tests above against reading nothing.
    @Test func theRepositoryWasRead() {
        #expect(repository.files.count > 50)
        #expect(repository.topLevel.contains("Sources"))
        #expect(repository.files.contains { $0.isInHandbook && !MarkdownPage($0).relativeLinks.isEmpty })
        #expect(repository.files.contains { $0.module == "Raft" && !Declaration.bodies(in: $0.tokens).isEmpty })
        #expect(repository.files.contains { $0.module == "Broker" && !ImportRule.imports(in: $0).isEmpty })
    }

    private func expectNone(_ violations: [Violation], sourceLocation: SourceLocation = #_sourceLocation) {
        let list = violations.map(\.description).joined(separator: "\n")
        #expect(violations.isEmpty, Comment(rawValue: list), sourceLocation: sourceLocation)
    }
}
