# Whoever may create pods can run any program on any node. So this namespace takes only the pause pods of
# operator/sharing_affinity/api/sharing/placeholders.py, from every user. Fields are allowed by name: a field that a later
# Kubernetes adds is refused.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-pause-pods
  labels:
    app.kubernetes.io/part-of: sharing-affinity
  # The limit has to outlast the right: Argo CD deletes it last, and Flux leaves it.
  annotations:
    argocd.argoproj.io/sync-wave: "-1"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: sharing-affinity-placeholders
    objectSelector: {}
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [pods, pods/ephemeralcontainers]
        scope: Namespaced
  matchConditions:
    # Other updates must pass also for pods of an earlier image, or their finalizers could not be removed.
    - name: changes-what-runs
      expression: >-
        request.operation == 'CREATE' || request.?subResource.orValue('') == 'ephemeralcontainers' ||
        object.spec.containers.map(c, c.image) != oldObject.spec.containers.map(c, c.image) ||
        object.spec.?initContainers.orValue([]).map(c, c.image) !=
        oldObject.spec.?initContainers.orValue([]).map(c, c.image)
  variables:
    # The operator's --placeholder-image.
    - name: image
      expression: "'registry.k8s.io/pause:3.10'"
    - name: container
      expression: object.spec.containers[0]
    # In this order: what the operator sets, what the API server adds, and harmless additions of platforms.
    - name: otherPodFields
      expression: >-
        dyn(object.spec).filter(field, !(field in [
        'containers', 'priorityClassName', 'terminationGracePeriodSeconds', 'automountServiceAccountToken',
        'enableServiceLinks', 'securityContext', 'nodeName', 'nodeSelector', 'tolerations', 'affinity',
        'restartPolicy', 'dnsPolicy', 'schedulerName', 'serviceAccountName', 'serviceAccount', 'priority',
        'preemptionPolicy', 'imagePullSecrets', 'dnsConfig', 'topologySpreadConstraints', 'schedulingGates', 'os']))
    - name: otherContainerFields
      expression: >-
        dyn(variables.container).filter(field, !(field in [
        'name', 'image', 'resources', 'securityContext',
        'imagePullPolicy', 'terminationMessagePath', 'terminationMessagePolicy', 'resizePolicy']))
    - name: antiAffinity
      expression: dyn(object.spec).?affinity.?podAntiAffinity.orValue({})
  validations:
    - expression: size(object.spec.containers) == 1
      reason: Forbidden
      message: a placeholder has one container. Turn the injection of sidecars off for this namespace
    - expression: variables.container.image == variables.image
      reason: Forbidden
      messageExpression: >-
        'a placeholder has the image ' + variables.image + ', not ' + variables.container.image +
        '. docs/tasks/autoscaling.md says how to choose another one'
    - expression: size(variables.otherPodFields) == 0
      reason: Forbidden
      messageExpression: >-
        'a placeholder has no ' + variables.otherPodFields.map(field, 'spec.' + field).sort().join(', ') +
        '. If a webhook adds this, exempt this namespace from it'
    - expression: size(variables.otherContainerFields) == 0
      reason: Forbidden
      messageExpression: >-
        'the container of a placeholder has no ' + variables.otherContainerFields.map(field, string(field)).sort().join(', ') +
        '. If a webhook adds this, exempt this namespace from it'
    - expression: >-
        !object.spec.?automountServiceAccountToken.orValue(true) &&
        object.spec.?serviceAccountName.orValue('default') == 'default'
      reason: Forbidden
      message: a placeholder has the ServiceAccount default, and no token
    # Pod Security asks for more, but a cluster can exempt users and namespaces from it.
    - expression: >-
        !variables.container.?securityContext.?allowPrivilegeEscalation.orValue(true) &&
        !variables.container.?securityContext.?capabilities.?add.hasValue()
      reason: Forbidden
      message: a placeholder has no privileges
    - expression: object.spec.?priorityClassName.orValue('') == 'sharing-affinity-placeholder'
      reason: Forbidden
      message: a placeholder has the PriorityClass sharing-affinity-placeholder
    # kube-scheduler applies the terms of a running pod to new pods too.
    - expression: >-
        !object.spec.?affinity.?podAffinity.hasValue() &&
        !variables.antiAffinity.?preferredDuringSchedulingIgnoredDuringExecution.hasValue() &&
        variables.antiAffinity.?requiredDuringSchedulingIgnoredDuringExecution.orValue([]).all(term,
        !has(term.namespaces) && !has(term.namespaceSelector))
      reason: Forbidden
      message: a placeholder has no pod affinity, and only a required anti-affinity within its own namespace
    - expression: >-
        object.metadata.?labels[?'sharingaffinity.dev/placeholder'].orValue('') in ['keep', 'ask', 'block'] &&
        size(object.metadata.?ownerReferences.orValue([])) == 1 &&
        object.metadata.ownerReferences.all(owner, owner.kind == 'SharingAffinityNodeGroup' &&
        owner.name == object.metadata.?labels[?'sharingaffinity.dev/node-group'].orValue(''))
      reason: Forbidden
      message: a placeholder is owned by its SharingAffinityNodeGroup alone, and has the labels of its group and role
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-pause-pods
  labels:
    app.kubernetes.io/part-of: sharing-affinity
  annotations:
    argocd.argoproj.io/sync-wave: "-1"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  policyName: sharing-affinity-pause-pods
  validationActions: [Deny]
