# .forgejo/workflows/previews.yaml
name: previews
on:
  pull_request:
    types: [opened, reopened, synchronize, closed]
enable-openid-connect: true # the job authenticates with its OIDC ID token, so no secret is needed

jobs:
  preview:
    if: github.event.pull_request.head.repo.full_name == github.repository # skip forks
    runs-on: docker
    container:
      image: registry.example.org/team/gitswarm:1
    env:
      GITSWARM_HOST: https://m1.example.com:2380
      GITSWARM_CA_PIN: sha256:…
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
