# .github/workflows/previews.yaml
name: previews
on:
  pull_request:
    types: [opened, reopened, synchronize, closed]
permissions:
  id-token: write # the job authenticates with OIDC; no secret or checkout is needed
concurrency: preview-${{ github.event.number }}

jobs:
  preview:
    if: github.event.pull_request.head.repo.full_name == github.repository # forks get no ID token
    runs-on: ubuntu-24.04
    container: registry.example.org/team/gitswarm:1
    env:
      GITSWARM_HOST: https://m1.example.com:2380
      GITSWARM_CA_PIN: sha256:…
      COMMIT: ${{ github.event.pull_request.head.sha }}
      BASE: ${{ github.event.pull_request.base.ref }}
      PREVIEW: pr-${{ github.event.number }}
    steps:
      - if: github.event.action != 'closed'
        run: |
          gitswarm plan $COMMIT --against "$BASE"
          gitswarm preview apply --name $PREVIEW --ref $COMMIT --wait
      - if: github.event.action == 'closed'
        run: gitswarm preview rm $PREVIEW
