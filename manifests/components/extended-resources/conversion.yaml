# Replaces the extended resources of a labelled DeviceClass with one claim, whose template the operator creates. It runs
# once for each such class. operator/sharing_affinity/simulator/api_server/extended_resources.py does the same for `simulate`, and
# explains which container gets which devices.
#
# The API server runs policies before webhooks, and runs a policy again if it has changed the object. So the first round
# only marks a new pod, webhooks see the pod as it was written, and the second round converts what they have made of it.
# The mark is in the status: webhooks leave that alone, and the API server does not store it for a new pod.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: sharing-affinity-extended-resources
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  # A pod that stays as it is gets no device of an adopted driver, and an Event says so.
  failurePolicy: Ignore
  reinvocationPolicy: IfNeeded
  paramKind: {apiVersion: resource.k8s.io/v1, kind: DeviceClass}
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector:
      matchExpressions:
        - {key: sharingaffinity.dev/extended-resources, operator: NotIn, values: [keep]}
    objectSelector:
      matchExpressions:
        - {key: sharingaffinity.dev/extended-resources, operator: NotIn, values: [keep]}
        # The pause pod of a node group asks for what a device plugin of the new node has to offer.
        - {key: sharingaffinity.dev/placeholder, operator: DoesNotExist}
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [pods, pods/resize]
        scope: Namespaced
  matchConditions:
    # Nothing allocates the claims of a pod that is created on a node.
    - name: is-scheduled
      expression: request.operation == 'UPDATE' || !has(object.spec.nodeName)
    # A webhook may add the resource to any pod, and only a policy that has matched runs again.
    - name: is-unmarked-or-names-a-resource-of-the-class
      expression: >-
        request.operation == 'CREATE' &&
          !object.?status.?message.orValue('').contains('[convert ' + params.metadata.name + ']') ||
        (object.spec.containers + object.spec.?initContainers.orValue([])).exists(container,
          container.?resources.?requests.orValue({}).exists(resource,
            resource == params.spec.?extendedResourceName.orValue('') ||
            resource == 'deviceclass.resource.kubernetes.io/' + params.metadata.name))
  variables:
    - name: deviceClass
      expression: string(params.metadata.name)
    - name: mark
      expression: "'[convert ' + variables.deviceClass + ']'"
    - name: marks
      expression: string(object.?status.?message.orValue(''))
    - name: resources
      expression: >-
        (has(params.spec.extendedResourceName) ? [string(params.spec.extendedResourceName)] : []) +
        ['deviceclass.resource.kubernetes.io/' + variables.deviceClass]
    - name: initContainers
      expression: dyn(object.spec).?initContainers.orValue([])
    - name: containers
      expression: variables.initContainers + dyn(object.spec).containers
    - name: paths
      expression: >-
        lists.range(size(variables.initContainers)).map(i, '/spec/initContainers/%d/resources/'.format([i])) +
        lists.range(size(object.spec.containers)).map(i, '/spec/containers/%d/resources/'.format([i]))
    - name: entries
      expression: dyn(object.spec).?resourceClaims.orValue([])
    # By resource and container. An amount that is no whole number is an error, so the pod stays as it is.
    - name: amounts
      expression: >-
        variables.resources.map(resource, variables.containers.map(container,
          quantity(string(container.?resources.?requests[?resource].orValue('0'))).asInteger()))
    # The conversion must not hide a mistake from validation. Only the implicit name may have no limit, or a higher one.
    - name: isValid
      expression: >-
        variables.resources.all(r, resource, variables.amounts[r].all(i, amount, amount == 0 || amount > 0 &&
          variables.containers[i].resources.?limits[?resource]
            .optMap(limit, quantity(string(limit)).compareTo(quantity(string(amount)))).orValue(1)
          in (r == size(variables.resources) - 1 ? [0, 1] : [0])))
    # The devices that each container has from an earlier conversion. A copy of such a pod gets defaults again.
    - name: held
      expression: >-
        variables.containers.map(container, ([0] + container.?resources.?claims.orValue([]).map(claim,
          variables.entries.map(entry, entry.name == claim.name &&
            entry.?resourceClaimTemplateName.orValue('').matches('^extended(-[1-9][0-9]?)+[.]') &&
            entry.resourceClaimTemplateName.split('.', 2)[1] == variables.deviceClass,
            entry.resourceClaimTemplateName.split('.', 2)[0].split('-').transformList(n, count,
              n > 0 && claim.?request.orValue('') in ['', 'request-' + string(n - 1)], int(count))).flatten()).flatten()).sum())
    - name: needs
      expression: >-
        variables.amounts.map(row, row.transformList(i, amount,
          request.operation == 'CREATE' && variables.held[i] > 0 ? 0 : amount))
    # An init container that is no sidecar has no devices of its own.
    - name: owned
      expression: >-
        variables.needs.map(row, row.transformList(i, amount,
          i >= size(variables.initContainers) || variables.containers[i].?restartPolicy.orValue('') == 'Always' ? amount : 0))
    # The line of devices. For each resource: a place for each container, and one for what init containers still lack.
    - name: line
      expression: >-
        variables.owned.transformList(r, row, row + [([0] + variables.needs[r].transformList(i, amount,
          amount - row.slice(i, size(row)).sum())).max()]).flatten()
    - name: starts
      expression: variables.line.transformList(place, count, variables.line.slice(0, place).sum())
    - name: requestStarts
      expression: variables.line.transformList(place, count, count > 0, variables.starts[place])
    - name: template
      expression: >-
        'extended-' + variables.line.filter(count, count > 0).map(count, string(count)).join('-') + '.' + variables.deviceClass
    - name: entry
      expression: >-
        lists.range(size(variables.entries) + 1).map(n, 'extended-' + string(n))
          .filter(name, !variables.entries.exists(entry, entry.name == name))[0]
    # For each container, the numbers of its requests.
    - name: uses
      expression: >-
        lists.range(size(variables.containers)).map(i, variables.needs.transformList(r, row, row[i] > 0,
          variables.requestStarts.transformList(n, start,
            start - variables.starts[r * (size(row) + 1) + i] in lists.range(row[i]), n)).flatten())
    - name: asked
      expression: >-
        lists.range(size(variables.containers)).map(i,
          variables.resources.transformList(r, resource, variables.amounts[r][i] > 0, resource))
    # No amount of 0 is left: a kubelet that remembers a device plugin would refuse the pod. No empty list is left
    # either: it would count as a resize of the container.
    - name: removals
      expression: >-
        variables.asked.transformList(i, names, size(names) > 0,
          ['requests', 'limits'].map(side, side in variables.containers[i].resources,
            variables.containers[i].resources[side].all(name, name in names) ? [variables.paths[i] + side] :
            names.map(name, name in variables.containers[i].resources[side],
              variables.paths[i] + side + '/' + name.replace('/', '~1'))).flatten()).flatten()
    - name: totals
      expression: lists.range(size(variables.containers)).map(i, variables.amounts.map(row, row[i]).sum())
    # `kubectl apply` and a resize send the resource again, though not for a container that a webhook has added. Only a
    # change of its amounts is left for validation to refuse. An init container can hold more than it asks for.
    - name: isRepeated
      expression: >-
        variables.totals.all(i, total, total in [0, variables.held[i]] || total < variables.held[i] &&
          variables.entries.exists(entry, entry.?resourceClaimTemplateName.orValue('') == variables.template)) &&
        (oldObject.spec.containers + oldObject.spec.?initContainers.orValue([])).all(container,
          variables.resources.all(resource, string(container.?resources.?requests[?resource].orValue('0')) == '0'))
    # A claim has at most 32 devices.
    - name: applies
      expression: >-
        variables.isValid && variables.line.sum() <= 32 && size(variables.template) <= 253 &&
        (request.operation == 'CREATE' || variables.isRepeated)
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: >-
          request.operation == 'CREATE' && !variables.marks.contains(variables.mark) ?
            [JSONPatch{op: 'add', path: '/status/message', value: variables.marks + variables.mark}] :
          !variables.applies ? [] :
          variables.removals.map(path, JSONPatch{op: 'remove', path: path}) +
          (request.operation == 'UPDATE' || size(variables.requestStarts) == 0 ? [] :
            (size(variables.entries) > 0 ? [] : [JSONPatch{op: 'add', path: '/spec/resourceClaims', value: []}]) +
            [JSONPatch{op: 'add', path: '/spec/resourceClaims/-',
              value: {'name': variables.entry, 'resourceClaimTemplateName': variables.template}}] +
            variables.uses.transformList(i, numbers, size(numbers) > 0,
              (has(variables.containers[i].resources.claims) ? [] :
                [JSONPatch{op: 'add', path: variables.paths[i] + 'claims', value: []}]) +
              numbers.map(n, JSONPatch{op: 'add', path: variables.paths[i] + 'claims/-',
                value: {'name': variables.entry, 'request': 'request-' + string(n)}})).flatten())
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-extended-resources
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  policyName: sharing-affinity-extended-resources
  paramRef:
    selector:
      matchLabels:
        sharingaffinity.dev/extended-resources: convert
    parameterNotFoundAction: Allow
