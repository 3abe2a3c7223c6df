# Makes the files of a release for both architectures, tries them, and keeps them as artifacts. For a tag, it then
# publishes them as a release of this repository, and the image in this repository's container registry.
name: release

on:
  workflow_dispatch:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {architecture: amd64, runner: ubuntu-24.04}
          - {architecture: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false

      # docker/release checks that the chart has the program's version.
      - name: Check that the tag names the version
        if: github.ref_type == 'tag'
        run: |
          version="$(sed -n 's/^appVersion: //p' docker/helm/Chart.yaml | tr -d '"')"
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::the tag is $GITHUB_REF_NAME, but the version is $version"
            exit 1
          fi

      # The build runs on Debian 12, as the tests do. Podman needs the privileges to make the image there.
      - name: Make the files
        run: >-
          docker run --rm --privileged --env STORAGE_DRIVER=vfs --env "CLUSTER_COMMIT=$GITHUB_SHA"
          --volume "$PWD:/source" --workdir /source
          swift:6.3-bookworm sh -c 'docker/libraries install && docker/release release'

      - name: Send a message through three nodes
        working-directory: release
        run: |
          sha256sum --check SHA256SUMS
          docker load --input holdfast_*.image.tar
          docker compose up --detach --wait
          echo hello | docker compose exec -T node1 holdfast produce greetings
          test "$(docker compose exec -T node2 holdfast consume greetings)" = hello

      - uses: actions/upload-artifact@v4
        with:
          name: holdfast-${{ matrix.architecture }}
          path: release
          if-no-files-found: error

  # Only this job can write, and it runs no code from the repository.
  publish:
    if: github.event_name == 'push' && github.ref_type == 'tag'
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v4
        with:
          pattern: holdfast-*

      - name: Push the image
        run: |
          # A registry accepts only names in lower case.
          image="ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}"
          echo "IMAGE=$image" >> "$GITHUB_ENV"
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
          for architecture in amd64 arm64; do
            (cd "holdfast-$architecture" && sha256sum --check SHA256SUMS)
            docker load --input "holdfast-$architecture"/holdfast_*.image.tar
            docker tag "holdfast:${GITHUB_REF_NAME#v}" "$image-$architecture"
            docker push "$image-$architecture"
          done
          docker manifest create "$image" "$image-amd64" "$image-arm64"
          docker manifest push "$image"

      - name: Publish the release
        run: |
          mkdir release
          # Both architectures have the same chart and compose file, and each has checksums of only its own files.
          cp holdfast-amd64/* release
          cp holdfast-arm64/*arm64* release
          cd release
          rm SHA256SUMS
          sed -i "s|^  image: .*|  image: $IMAGE|; /^  # An image of this name/d; /^  pull_policy:/d" compose.yaml
          sha256sum -- * > ../SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "Holdfast ${GITHUB_REF_NAME#v}" \
            --notes "The image is \`$IMAGE\`, for amd64 and arm64." ./* ../SHA256SUMS
