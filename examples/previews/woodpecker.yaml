# .woodpecker/previews.yaml
when:
  - event: [pull_request, pull_request_closed]
skip_clone: true # no checkout is needed

steps:
  - name: preview
    when:
      - event: pull_request
    image: registry.example.org/team/gitswarm:1
    environment: &cluster
      GITSWARM_HOST: https://m1.example.com:2380
      GITSWARM_CA_PIN: sha256:…
      GITSWARM_TOKEN: # Woodpecker does not issue OIDC ID tokens to jobs
        from_secret: gitswarm_token
    commands:
      - gitswarm plan $CI_COMMIT_SHA --against "$CI_COMMIT_TARGET_BRANCH"
      - gitswarm preview apply --name pr-$CI_COMMIT_PULL_REQUEST --ref $CI_COMMIT_SHA --wait
  - name: remove
    when:
      - event: pull_request_closed
    image: registry.example.org/team/gitswarm:1
    environment: *cluster
    commands:
      - gitswarm preview rm pr-$CI_COMMIT_PULL_REQUEST
