#!/usr/bin/env bash
# Stands in for the compiler's front end in the builds of the Swift tests, the planted defects and the fuzzer. It
# compiles modules whose speed does not matter in that build without optimisation, which takes a quarter of the time.
#
# Package.swift cannot say this: flags for single targets would keep other packages from using HoldfastClient.
set -euo pipefail

module='' purpose=''
[[ " $* " =~ " -module-name "([A-Za-z_]+)" " ]] && module="${BASH_REMATCH[1]#Holdfast}"
[[ " $* " =~ " -D PURPOSE_"([a-z]+)" " ]] && purpose="${BASH_REMATCH[1]}"

optimisation=-O
case "$purpose $module" in
    # These tests do much of their work in their own code.
    "tests TidyTests") ;;
    # Other tests run these modules with optimisation, in the release build.
    "tests "*Tests | "tests Server" | "tests Spool" | "tests Simulator" | "tests "*Gateway*) optimisation=-Onone ;;
    "tests SystemIO" | "tests Client" | "tests CLI"*) optimisation=-Onone ;;
    "tests SpoolSimulator" | "tests Founding" | "tests holdfast_devtools") optimisation=-Onone ;;
    # This program only simulates.
    "planted SystemIO" | "planted Client" | "planted CLICore") optimisation=-Onone ;;
    # Only two small parsers of this module are fuzzed.
    "fuzzer Server") optimisation=-Onone ;;
esac

arguments=() previous=''
for argument in "$@"; do
    # SwiftPM reads only the index of the test modules. Writing the others takes time.
    pair="$previous $argument" previous="$argument"
    [[ "$module" == *Tests || "$pair" != *-index-store-path* ]] || continue
    case "$purpose $argument" in
        *" -O") arguments+=("$optimisation") ;;
        # No test imports the planted modules. Without this flag the compiler drops their unused functions early.
        "planted -enable-testing") ;;
        *" -index-system-modules") ;;
        *) arguments+=("$argument") ;;
    esac
done
# These checks test the compiler, not Holdfast.
[ "${2:-}" != -c ] || arguments+=(-sil-verify-none -disable-llvm-verify)
exec "$(dirname "$(readlink -f "$(command -v swift)")")/swift-frontend" "${arguments[@]}"
