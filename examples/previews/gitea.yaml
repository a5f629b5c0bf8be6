# .gitea/workflows/previews.yaml
name: previews
on:
  pull_request:
    types: [opened, reopened, synchronize, closed]
concurrency: preview-${{ github.event.number }} # requires Gitea 1.26 or later

jobs:
  preview:
    if: github.event.pull_request.head.repo.full_name == github.repository # forks get no secrets
    runs-on: ubuntu-latest
    container:
      image: registry.example.org/team/gitswarm:1
    env:
      GITSWARM_HOST: https://m1.example.com:2380
      GITSWARM_CA_PIN: sha256:…
      GITSWARM_TOKEN: ${{ secrets.GITSWARM_TOKEN }} # Gitea does not issue OIDC ID tokens to jobs
      COMMIT: ${{ github.event.pull_request.head.sha }}
      BASE: ${{ github.event.pull_request.base.ref }}
      PREVIEW: pr-${{ github.event.number }}
    steps:
      - if: github.event.action != 'closed'
        shell: sh
        run: |
          gitswarm plan $COMMIT --against "$BASE"
          gitswarm preview apply --name $PREVIEW --ref $COMMIT --wait
      - if: github.event.action == 'closed'
        shell: sh
        run: gitswarm preview rm $PREVIEW
