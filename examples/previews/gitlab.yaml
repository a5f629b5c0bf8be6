# Add to .gitlab-ci.yml
.gitswarm:
  image: registry.example.org/team/gitswarm:1
  rules: # skip forks
    - if: $CI_PIPELINE_SOURCE == "merge_request_event" && $CI_MERGE_REQUEST_SOURCE_PROJECT_PATH == $CI_PROJECT_PATH
  id_tokens:
    GITSWARM_TOKEN: # the job authenticates with this OIDC ID token, so no secret is needed
      aud: gitswarm:… # as printed by `gitswarm user trust gitlab`
  resource_group: preview-$CI_MERGE_REQUEST_IID # one job at a time
  variables:
    GIT_STRATEGY: none # no checkout is needed
    GITSWARM_HOST: https://m1.example.com:2380
    GITSWARM_CA_PIN: sha256:…
    PREVIEW: pr-$CI_MERGE_REQUEST_IID

preview:
  extends: .gitswarm
  environment:
    name: preview/$CI_MERGE_REQUEST_IID
    on_stop: remove-preview # GitLab runs it when the merge request is merged or closed
  script:
    - COMMIT=${CI_MERGE_REQUEST_SOURCE_BRANCH_SHA:-$CI_COMMIT_SHA} # the head, also in a merged results pipeline
    - gitswarm plan $COMMIT --against "$CI_MERGE_REQUEST_TARGET_BRANCH_NAME"
    - gitswarm preview apply --name $PREVIEW --ref $COMMIT --wait

remove-preview:
  extends: .gitswarm
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event" && $CI_MERGE_REQUEST_SOURCE_PROJECT_PATH == $CI_PROJECT_PATH
      when: manual
      allow_failure: true # do not block the pipeline on this manual job
  environment:
    name: preview/$CI_MERGE_REQUEST_IID
    action: stop
  script:
    - gitswarm preview rm $PREVIEW
