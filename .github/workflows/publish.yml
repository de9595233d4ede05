name: Publish

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  checks:
    uses: ./.github/workflows/checks.yml

  pack:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version-file: .nvmrc
      - run: npm ci
      - run: npm run release -- "${GITHUB_REF_NAME#v}" --strict
      - name: Check that the tagged commit has the tag's version
        run: git diff --exit-code
      - uses: actions/upload-artifact@v7
        with:
          name: tarballs
          path: dist/release/*.tgz
          if-no-files-found: error

  # Only this job has credentials, and it runs no code from the repository or its dependencies.
  publish:
    needs: [checks, pack]
    runs-on: ubuntu-latest
    timeout-minutes: 10
    environment: npm
    permissions:
      id-token: write
    steps:
      - uses: actions/setup-node@v6
        with:
          # Trusted publishing needs npm 11.5.1.
          node-version: 26
      - uses: actions/download-artifact@v8
        with:
          name: tarballs
      - name: Publish the library, and then the package that depends on it
        run: |
          # npm does not read NODE_AUTH_TOKEN by itself. The file gets the variable's name, which npm expands, and not the token.
          # A trusted publisher needs no token.
          if [ -n "$NODE_AUTH_TOKEN" ]; then
            registry=$(npm config get registry)
            registry=${registry%/*}
            echo "${registry#*:}/:_authToken=\${NODE_AUTH_TOKEN}" >> ~/.npmrc
          fi
          version=${GITHUB_REF_NAME#v}
          publish() {
            # A rerun skips a package that the failed run has already published.
            if [ "$(npm view "$1@$version" version 2>/dev/null)" = "$version" ]; then return; fi
            # Without --tag, npm uses `latest`, and itself refuses to move that tag backward.
            tag=
            latest=$(npm view "$1" dist-tags.latest 2>/dev/null || true)
            if [[ $version == *-* ]]; then
              tag=next
            elif [ "$(printf '%s\n' "$version" "${latest%%-*}" | sort -V | tail -n 1)" != "$version" ]; then
              tag=release-${version%.*}
            fi
            npm publish "./$2-$version.tgz" --access public ${tag:+--tag "$tag"}
          }
          publish @quorate/raft quorate-raft
          publish quorate quorate
        env:
          NPM_CONFIG_PROVENANCE: "true"
          NODE_AUTH_TOKEN: ${{ secrets.NPM_TOKEN }}
