#!/usr/bin/env bash
# Stands in for the compiler's front end in the build of the Swift tests. It compiles most test modules without
# optimisation, which takes less than half the time. The modules that they test stay optimised.
#
# Package.swift cannot say this: flags for single targets would keep other packages from using HoldfastClient.
set -euo pipefail
arguments=("$@")
case " $* " in
    # These tests do much of their work in their own code.
    *" -module-name RaftTests "* | *" -module-name LogStoreTests "* | *" -module-name TidyTests "*) ;;
    *) [[ " $* " =~ " -module-name "[A-Za-z]+"Tests " ]] && arguments=("${arguments[@]/#-O/-Onone}") ;;
esac
exec "$(dirname "$(readlink -f "$(command -v swift)")")/swift-frontend" "${arguments[@]}"
