site_name: gitswarm
theme:
  name: readthedocs
  highlightjs: false
  navigation_depth: 2
use_directory_urls: false
markdown_extensions:
  - toc:
      permalink: true
validation:
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
hooks:
  - scripts/mkdocs_hooks.py
