# Configuration of the site. hooks.py adds the pages and the navigation. Paths are relative to this file.
site_name: Holdfast
docs_dir: ../../../Sources/Handbook
site_dir: ../../../.build/site
watch: [../../../README.md]
hooks: [hooks.py]
use_directory_urls: false

theme:
  name: material
  font: false
  features: [content.code.copy, navigation.footer, navigation.prune, navigation.tabs, search.highlight, toc.follow]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: blue grey}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: blue grey}
extra_css: [site.css]

plugins:
  # The parts of names such as retention.ms and holdfast_group_lag are words of their own.
  - search: {separator: '[\s\-_.,:;=/()]+'}

markdown_extensions:
  - sane_lists
  - pymdownx.magiclink
  - pymdownx.highlight
  # Mermaid blocks stay text: the theme would download its renderer, and the search hangs if that fails.
  - pymdownx.superfences
  - toc:
      permalink: true
      # Anchors are the same as on GitHub.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}

# A strict build fails on any warning.
validation:
  absolute_links: warn
  anchors: warn
  unrecognized_links: warn
  # The architecture page links to the pages of the modules, which are not in the navigation.
  omitted_files: ignore
