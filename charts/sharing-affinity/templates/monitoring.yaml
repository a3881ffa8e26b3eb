{{- /* Made by tools/chart.py from manifests/monitoring: change it there. */ -}}
{{- if .Values.monitoring.enabled }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: sharing-affinity-metrics
  namespace: {{ include "sharing-affinity.namespace" . }}
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
---
apiVersion: v1
data:
  sharing-affinity.json: |
    {
      "uid": "sharing-affinity",
      "title": "Sharing affinity",
      "tags": [
        "dra",
        "sharing-affinity"
      ],
      "timezone": "browser",
      "schemaVersion": 41,
      "version": 1,
      "editable": true,
      "graphTooltip": 1,
      "time": {
        "from": "now-6h",
        "to": "now"
      },
      "refresh": "30s",
      "annotations": {
        "list": []
      },
      "links": [],
      "templating": {
        "list": [
          {
            "name": "datasource",
            "label": "Data source",
            "type": "datasource",
            "query": "prometheus",
            "current": {},
            "hide": 0,
            "refresh": 1,
            "regex": "",
            "options": []
          }
        ]
      },
      "panels": [
        {
          "id": 1,
          "type": "row",
          "title": "Overview",
          "collapsed": false,
          "gridPos": {
            "x": 0,
            "y": 0,
            "w": 24,
            "h": 1
          },
          "panels": []
        },
        {
          "id": 2,
          "type": "stat",
          "title": "Leaders",
          "description": "Operators that allocate devices. There should be exactly one.",
          "gridPos": {
            "x": 0,
            "y": 1,
            "w": 4,
            "h": 4
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "sum(sharing_affinity_leader)",
              "legendFormat": "",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "thresholds": {
                "mode": "absolute",
                "steps": [
                  {
                    "color": "red",
                    "value": null
                  },
                  {
                    "color": "green",
                    "value": 1
                  },
                  {
                    "color": "red",
                    "value": 2
                  }
                ]
              },
              "decimals": 0
            },
            "overrides": []
          },
          "options": {
            "reduceOptions": {
              "calcs": [
                "lastNotNull"
              ]
            },
            "colorMode": "value",
            "graphMode": "area"
          }
        },
        {
          "id": 3,
          "type": "stat",
          "title": "Locked devices",
          "description": "Devices that are in use with affinity keys.",
          "gridPos": {
            "x": 4,
            "y": 1,
            "w": 4,
            "h": 4
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max(sharing_affinity_locked_devices and on (instance) sharing_affinity_leader == 1)",
              "legendFormat": "",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "thresholds": {
                "mode": "absolute",
                "steps": [
                  {
                    "color": "blue",
                    "value": null
                  }
                ]
              },
              "decimals": 0
            },
            "overrides": []
          },
          "options": {
            "reduceOptions": {
              "calcs": [
                "lastNotNull"
              ]
            },
            "colorMode": "value",
            "graphMode": "area"
          }
        },
        {
          "id": 4,
          "type": "stat",
          "title": "Unknown locks",
          "description": "Devices that take no new claims because the keys of their holders are unknown or differ.",
          "gridPos": {
            "x": 8,
            "y": 1,
            "w": 4,
            "h": 4
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max(sharing_affinity_unreconstructable_devices and on (instance) sharing_affinity_leader == 1)",
              "legendFormat": "",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "thresholds": {
                "mode": "absolute",
                "steps": [
                  {
                    "color": "green",
                    "value": null
                  },
                  {
                    "color": "orange",
                    "value": 1
                  }
                ]
              },
              "decimals": 0
            },
            "overrides": []
          },
          "options": {
            "reduceOptions": {
              "calcs": [
                "lastNotNull"
              ]
            },
            "colorMode": "value",
            "graphMode": "area"
          }
        },
        {
          "id": 5,
          "type": "stat",
          "title": "Pending pods",
          "description": "Pods that wait for the operator.",
          "gridPos": {
            "x": 12,
            "y": 1,
            "w": 4,
            "h": 4
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max(sharing_affinity_pending_pods and on (instance) sharing_affinity_leader == 1)",
              "legendFormat": "",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "thresholds": {
                "mode": "absolute",
                "steps": [
                  {
                    "color": "blue",
                    "value": null
                  }
                ]
              },
              "decimals": 0
            },
            "overrides": []
          },
          "options": {
            "reduceOptions": {
              "calcs": [
                "lastNotNull"
              ]
            },
            "colorMode": "value",
            "graphMode": "area"
          }
        },
        {
          "id": 6,
          "type": "stat",
          "title": "Data up to date",
          "description": "No: the operator gets no updates from the API server, and allocates nothing.",
          "gridPos": {
            "x": 16,
            "y": 1,
            "w": 4,
            "h": 4
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "min(sharing_affinity_feed_fresh)",
              "legendFormat": "",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "bool_yes_no",
              "thresholds": {
                "mode": "absolute",
                "steps": [
                  {
                    "color": "red",
                    "value": null
                  },
                  {
                    "color": "green",
                    "value": 1
                  }
                ]
              }
            },
            "overrides": []
          },
          "options": {
            "reduceOptions": {
              "calcs": [
                "lastNotNull"
              ]
            },
            "colorMode": "value",
            "graphMode": "none"
          }
        },
        {
          "id": 7,
          "type": "stat",
          "title": "Certificate expires in",
          "description": "Certificate of the webhook. The webhook renews it 30 days before it expires.",
          "gridPos": {
            "x": 20,
            "y": 1,
            "w": 4,
            "h": 4
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "min(sharing_affinity_webhook_certificate_expiry_timestamp_seconds) - time()",
              "legendFormat": "",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "s",
              "thresholds": {
                "mode": "absolute",
                "steps": [
                  {
                    "color": "red",
                    "value": null
                  },
                  {
                    "color": "orange",
                    "value": 604800
                  },
                  {
                    "color": "green",
                    "value": 1296000
                  }
                ]
              }
            },
            "overrides": []
          },
          "options": {
            "reduceOptions": {
              "calcs": [
                "lastNotNull"
              ]
            },
            "colorMode": "value",
            "graphMode": "none"
          }
        },
        {
          "id": 8,
          "type": "timeseries",
          "title": "Waiting pods",
          "description": "Pods that the operator could not place, by reason. For one pod, run sharing-affinity explain pod NAME.",
          "gridPos": {
            "x": 0,
            "y": 5,
            "w": 8,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max(sharing_affinity_pending_pods and on (instance) sharing_affinity_leader == 1)",
              "legendFormat": "all pending",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "B",
              "expr": "max by (reason) (sharing_affinity_parked_pods and on (instance) sharing_affinity_leader == 1)",
              "legendFormat": "{{ "{{" }}reason}}",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "custom": {
                "fillOpacity": 10,
                "lineWidth": 1,
                "showPoints": "never",
                "axisSoftMax": 4
              },
              "min": 0,
              "decimals": 0
            },
            "overrides": [
              {
                "matcher": {
                  "id": "byFrameRefID",
                  "options": "B"
                },
                "properties": [
                  {
                    "id": "custom.stacking",
                    "value": {
                      "mode": "normal",
                      "group": "A"
                    }
                  },
                  {
                    "id": "custom.fillOpacity",
                    "value": 40
                  },
                  {
                    "id": "custom.lineWidth",
                    "value": 0
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byName",
                  "options": "all pending"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "text"
                    }
                  },
                  {
                    "id": "custom.fillOpacity",
                    "value": 0
                  },
                  {
                    "id": "custom.lineWidth",
                    "value": 2
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byName",
                  "options": "FailedAffinityAllocation"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "orange"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byName",
                  "options": "WaitingForClaims"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "purple"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byName",
                  "options": "ExtractionPending"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "blue"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byName",
                  "options": "NotOurs"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "#8e8e8e"
                    }
                  },
                  {
                    "id": "displayName",
                    "value": "left to kube-scheduler"
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/^SharingAffinity/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "red"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byValue",
                  "options": {
                    "reducer": "allIsZero",
                    "op": "gte",
                    "value": 0
                  }
                },
                "properties": [
                  {
                    "id": "custom.hideFrom",
                    "value": {
                      "legend": true,
                      "tooltip": true,
                      "viz": true
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byName",
                  "options": "all pending"
                },
                "properties": [
                  {
                    "id": "custom.hideFrom",
                    "value": {
                      "legend": false,
                      "tooltip": false,
                      "viz": false
                    }
                  }
                ]
              }
            ]
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 9,
          "type": "timeseries",
          "title": "Locks",
          "description": "Lock conflict: devices that a claim could not use because they are locked to other values. Compatible reuse: claims that joined a lock. Many conflicts are normal if there is reuse as well.",
          "gridPos": {
            "x": 8,
            "y": 5,
            "w": 8,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "60 * sum(rate(sharing_affinity_lock_conflict_total[$__rate_interval]))",
              "legendFormat": "lock conflict",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "B",
              "expr": "60 * sum(rate(sharing_affinity_no_keys_extracted_total[$__rate_interval]))",
              "legendFormat": "no keys extracted",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "C",
              "expr": "60 * sum(rate(sharing_affinity_compatible_reuse_total[$__rate_interval]))",
              "legendFormat": "compatible reuse",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "suffix:/min",
              "custom": {
                "fillOpacity": 10,
                "lineWidth": 1,
                "showPoints": "never",
                "axisSoftMax": 1
              },
              "min": 0
            },
            "overrides": [
              {
                "matcher": {
                  "id": "byName",
                  "options": "lock conflict"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "yellow"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byName",
                  "options": "no keys extracted"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "orange"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byName",
                  "options": "compatible reuse"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "green"
                    }
                  }
                ]
              }
            ]
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 10,
          "type": "timeseries",
          "title": "Devices",
          "description": "Unreconstructable devices take no new claims, because the keys of their holders are unknown or differ.",
          "gridPos": {
            "x": 16,
            "y": 5,
            "w": 8,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max(sharing_affinity_locked_devices and on (instance) sharing_affinity_leader == 1)",
              "legendFormat": "locked",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "B",
              "expr": "max(sharing_affinity_unreconstructable_devices and on (instance) sharing_affinity_leader == 1)",
              "legendFormat": "unreconstructable",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "custom": {
                "fillOpacity": 10,
                "lineWidth": 1,
                "showPoints": "never",
                "axisSoftMax": 4
              },
              "min": 0,
              "decimals": 0
            },
            "overrides": [
              {
                "matcher": {
                  "id": "byName",
                  "options": "locked"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "blue"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byName",
                  "options": "unreconstructable"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "orange"
                    }
                  }
                ]
              }
            ]
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 30,
          "type": "row",
          "title": "Capacity",
          "collapsed": false,
          "gridPos": {
            "x": 0,
            "y": 13,
            "w": 24,
            "h": 1
          },
          "panels": []
        },
        {
          "id": 31,
          "type": "timeseries",
          "title": "Devices by driver",
          "description": "Unusable devices are cordoned or tainted, have an unknown lock, overlap a partition in use, or belong to an unusable pool or a cordoned node.",
          "gridPos": {
            "x": 0,
            "y": 14,
            "w": 12,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max by (driver, state) (sharing_affinity_devices and on (instance) sharing_affinity_leader == 1)",
              "legendFormat": "{{ "{{" }}driver}}: {{ "{{" }}state}}",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "custom": {
                "fillOpacity": 40,
                "lineWidth": 0,
                "showPoints": "never",
                "axisSoftMax": 1,
                "stacking": {
                  "mode": "normal",
                  "group": "A"
                }
              },
              "min": 0,
              "decimals": 0
            },
            "overrides": [
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/: clean/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "green"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/: locked/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "blue"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/: unusable/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "red"
                    }
                  }
                ]
              }
            ]
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 32,
          "type": "timeseries",
          "title": "Use of capacity",
          "description": "Stranded capacity is free, but only for pods with the values of its lock. sharing-affinity capacity shows the locks, and what a drain would free.",
          "gridPos": {
            "x": 12,
            "y": 14,
            "w": 12,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max by (driver, capacity, state) (sharing_affinity_capacity and on (instance) sharing_affinity_leader == 1) / on (driver, capacity) group_left () sum by (driver, capacity) (sharing_affinity_capacity and on (instance) sharing_affinity_leader == 1)",
              "legendFormat": "{{ "{{" }}driver}} {{ "{{" }}capacity}}: {{ "{{" }}state}}",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "percentunit",
              "custom": {
                "fillOpacity": 0,
                "lineWidth": 2,
                "showPoints": "never"
              },
              "min": 0,
              "max": 1
            },
            "overrides": [
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/: free/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "green"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/: used/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "blue"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/: stranded/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "orange"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/: unusable/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "red"
                    }
                  }
                ]
              }
            ]
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 33,
          "type": "timeseries",
          "title": "Why pods wait",
          "description": "A shortage ends with more devices or nodes. The categories user, driver and administrator name who has to act.",
          "gridPos": {
            "x": 0,
            "y": 22,
            "w": 12,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max by (driver, category, cause) (sharing_affinity_waiting_pods and on (instance) sharing_affinity_leader == 1)",
              "legendFormat": "{{ "{{" }}driver}}: {{ "{{" }}category}} ({{ "{{" }}cause}})",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "custom": {
                "fillOpacity": 40,
                "lineWidth": 0,
                "showPoints": "never",
                "axisSoftMax": 1,
                "stacking": {
                  "mode": "normal",
                  "group": "A"
                }
              },
              "min": 0,
              "decimals": 0
            },
            "overrides": [
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/: shortage/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "orange"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/: user/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "purple"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/: driver/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "red"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/: administrator/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "red"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/: transient/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "blue"
                    }
                  }
                ]
              }
            ]
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "transformations": [
            {
              "id": "renameByRegex",
              "options": {
                "regex": "(.*)\\(TAINTED_LATELY\\)",
                "renamePattern": "$1(device was just tainted)"
              }
            },
            {
              "id": "renameByRegex",
              "options": {
                "regex": "(.*)\\(COOL_DOWN\\)",
                "renamePattern": "$1(claim was just deallocated)"
              }
            },
            {
              "id": "renameByRegex",
              "options": {
                "regex": "(.*)\\(REFUSED_BEFORE\\)",
                "renamePattern": "$1(kube-scheduler refused the node)"
              }
            },
            {
              "id": "renameByRegex",
              "options": {
                "regex": "(.*)\\(EARLIER_BINDS\\)",
                "renamePattern": "$1(other pods are not bound yet)"
              }
            },
            {
              "id": "renameByRegex",
              "options": {
                "regex": "(.*)\\(UNSETTLED\\)",
                "renamePattern": "$1(a write is unconfirmed)"
              }
            },
            {
              "id": "renameByRegex",
              "options": {
                "regex": "(.*)\\(ROOM_KEPT\\)",
                "renamePattern": "$1(old pod is still ending)"
              }
            },
            {
              "id": "renameByRegex",
              "options": {
                "regex": "(.*)\\(KEPT_OUT\\)",
                "renamePattern": "$1(device is closed)"
              }
            },
            {
              "id": "renameByRegex",
              "options": {
                "regex": "(.*)\\(KEPT_FOR_SUCCESSORS\\)",
                "renamePattern": "$1(device is kept for a rollout)"
              }
            },
            {
              "id": "renameByRegex",
              "options": {
                "regex": "(.*)\\(TOGETHER\\)",
                "renamePattern": "$1(requests do not fit together)"
              }
            },
            {
              "id": "renameByRegex",
              "options": {
                "regex": "(.*)\\(WITHHELD\\)",
                "renamePattern": "$1(extractor fails)"
              }
            },
            {
              "id": "renameByRegex",
              "options": {
                "regex": "(.*)\\(WITHDRAWN_DEVICE\\)",
                "renamePattern": "$1(device is not published)"
              }
            },
            {
              "id": "renameByRegex",
              "options": {
                "regex": "(.*)\\(NO_POOL\\)",
                "renamePattern": "$1(pool is unusable)"
              }
            },
            {
              "id": "renameByRegex",
              "options": {
                "regex": "(.*)\\(ORDINARY_CLAIMS\\)",
                "renamePattern": "$1(other claims do not fit)"
              }
            }
          ]
        },
        {
          "id": 34,
          "type": "timeseries",
          "title": "Missing nodes",
          "description": "The new nodes that waiting pods need, and the pods that they would serve.",
          "gridPos": {
            "x": 12,
            "y": 22,
            "w": 7,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max by (driver) (sharing_affinity_missing_nodes and on (instance) sharing_affinity_leader == 1)",
              "legendFormat": "{{ "{{" }}driver}}: nodes",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "B",
              "expr": "max by (driver) (sharing_affinity_pods_needing_nodes and on (instance) sharing_affinity_leader == 1)",
              "legendFormat": "{{ "{{" }}driver}}: pods",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "custom": {
                "fillOpacity": 10,
                "lineWidth": 1,
                "showPoints": "never",
                "axisSoftMax": 1
              },
              "min": 0,
              "decimals": 0
            },
            "overrides": [
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/: nodes/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "orange"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/: pods/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "blue"
                    }
                  }
                ]
              }
            ]
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 35,
          "type": "timeseries",
          "title": "Waiting time",
          "description": "From the creation of a pod until its allocations are written. Pods that still wait are not included.",
          "gridPos": {
            "x": 19,
            "y": 22,
            "w": 5,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "histogram_quantile(0.5, sum by (driver, le) (rate(sharing_affinity_pod_wait_seconds_bucket[$__rate_interval])))",
              "legendFormat": "{{ "{{" }}driver}}: median",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "B",
              "expr": "histogram_quantile(0.99, sum by (driver, le) (rate(sharing_affinity_pod_wait_seconds_bucket[$__rate_interval])))",
              "legendFormat": "{{ "{{" }}driver}}: 99%",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "s",
              "custom": {
                "fillOpacity": 10,
                "lineWidth": 1,
                "showPoints": "never"
              },
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 46,
          "type": "timeseries",
          "title": "Capacity by namespace",
          "description": "The part of a driver's capacity that each namespace uses. sharing-affinity capacity --group-by also groups by pod label and device attribute.",
          "gridPos": {
            "x": 0,
            "y": 30,
            "w": 12,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max by (driver, claim_namespace, capacity) (sharing_affinity_namespace_capacity and on (instance) sharing_affinity_leader == 1) / on (driver, capacity) group_left () sum by (driver, capacity) (sharing_affinity_capacity and on (instance) sharing_affinity_leader == 1)",
              "legendFormat": "{{ "{{" }}claim_namespace}}: {{ "{{" }}driver}} {{ "{{" }}capacity}}",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "percentunit",
              "custom": {
                "fillOpacity": 0,
                "lineWidth": 2,
                "showPoints": "never"
              },
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 47,
          "type": "timeseries",
          "title": "Devices by namespace",
          "description": "The devices that each namespace uses. A shared device counts for each of its namespaces.",
          "gridPos": {
            "x": 12,
            "y": 30,
            "w": 12,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max by (driver, claim_namespace) (sharing_affinity_namespace_devices and on (instance) sharing_affinity_leader == 1)",
              "legendFormat": "{{ "{{" }}claim_namespace}}: {{ "{{" }}driver}}",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "custom": {
                "fillOpacity": 0,
                "lineWidth": 2,
                "showPoints": "never"
              },
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 36,
          "type": "row",
          "title": "Node groups",
          "collapsed": false,
          "gridPos": {
            "x": 0,
            "y": 38,
            "w": 24,
            "h": 1
          },
          "panels": []
        },
        {
          "id": 37,
          "type": "timeseries",
          "title": "Nodes of groups",
          "description": "The nodes of each SharingAffinityNodeGroup, those that it has asked its autoscaler for, and its maxNodes.",
          "gridPos": {
            "x": 0,
            "y": 39,
            "w": 8,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max by (group) (sharing_affinity_node_group_nodes)",
              "legendFormat": "{{ "{{" }}group}}: nodes",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "B",
              "expr": "max by (group) (sharing_affinity_node_group_asked_nodes)",
              "legendFormat": "{{ "{{" }}group}}: asked for",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "C",
              "expr": "max by (group) (sharing_affinity_node_group_max_nodes)",
              "legendFormat": "{{ "{{" }}group}}: maximum",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "custom": {
                "fillOpacity": 10,
                "lineWidth": 1,
                "showPoints": "never",
                "axisSoftMax": 1
              },
              "min": 0,
              "decimals": 0
            },
            "overrides": [
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/: nodes/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "green"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/: asked/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "orange"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/: maximum/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "red"
                    }
                  },
                  {
                    "id": "custom.fillOpacity",
                    "value": 0
                  }
                ]
              }
            ]
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 38,
          "type": "timeseries",
          "title": "Pods that wait for a group",
          "description": "Pods that a new node of the group would serve.",
          "gridPos": {
            "x": 8,
            "y": 39,
            "w": 8,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max by (group) (sharing_affinity_node_group_waiting_pods)",
              "legendFormat": "{{ "{{" }}group}}",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "custom": {
                "fillOpacity": 10,
                "lineWidth": 1,
                "showPoints": "never",
                "axisSoftMax": 1
              },
              "min": 0,
              "decimals": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 39,
          "type": "timeseries",
          "title": "Problems of groups",
          "description": "1 while a group is not ready, paused, or at its maximum. kubectl describe sang says why.",
          "gridPos": {
            "x": 16,
            "y": 39,
            "w": 8,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "1 - max by (group) (sharing_affinity_node_group_ready)",
              "legendFormat": "{{ "{{" }}group}}: not ready",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "B",
              "expr": "max by (group) (sharing_affinity_node_group_paused)",
              "legendFormat": "{{ "{{" }}group}}: paused",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "C",
              "expr": "max by (group) (sharing_affinity_node_group_limited)",
              "legendFormat": "{{ "{{" }}group}}: at maximum",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "custom": {
                "fillOpacity": 10,
                "lineWidth": 1,
                "showPoints": "never",
                "axisSoftMax": 1
              },
              "min": 0,
              "decimals": 0
            },
            "overrides": [
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/: not ready/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "red"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/: paused/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "purple"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/: at maximum/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "orange"
                    }
                  }
                ]
              }
            ]
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 11,
          "type": "row",
          "title": "Decisions and writes",
          "collapsed": false,
          "gridPos": {
            "x": 0,
            "y": 47,
            "w": 24,
            "h": 1
          },
          "panels": []
        },
        {
          "id": 12,
          "type": "timeseries",
          "title": "Decisions",
          "description": "Decisions about pods, by result. The operator can decide about a pod several times.",
          "gridPos": {
            "x": 0,
            "y": 48,
            "w": 8,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "60 * sum by (result) (rate(sharing_affinity_decisions_total[$__rate_interval]))",
              "legendFormat": "{{ "{{" }}result}}",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "suffix:/min",
              "custom": {
                "fillOpacity": 0,
                "lineWidth": 1,
                "showPoints": "never",
                "axisSoftMax": 1
              },
              "min": 0
            },
            "overrides": [
              {
                "matcher": {
                  "id": "byName",
                  "options": "placed"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "green"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byName",
                  "options": "FailedAffinityAllocation"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "orange"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byName",
                  "options": "WaitingForClaims"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "purple"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byName",
                  "options": "ExtractionPending"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "blue"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byName",
                  "options": "NotOurs"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "#8e8e8e"
                    }
                  },
                  {
                    "id": "displayName",
                    "value": "left to kube-scheduler"
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/^SharingAffinity/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "red"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byValue",
                  "options": {
                    "reducer": "allIsZero",
                    "op": "gte",
                    "value": 0
                  }
                },
                "properties": [
                  {
                    "id": "custom.hideFrom",
                    "value": {
                      "legend": true,
                      "tooltip": true,
                      "viz": true
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byName",
                  "options": "placed"
                },
                "properties": [
                  {
                    "id": "custom.hideFrom",
                    "value": {
                      "legend": false,
                      "tooltip": false,
                      "viz": false
                    }
                  }
                ]
              }
            ]
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 13,
          "type": "timeseries",
          "title": "Decision time",
          "description": "Time for one decision, without the write.",
          "gridPos": {
            "x": 8,
            "y": 48,
            "w": 8,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "histogram_quantile(0.5, sum by (le) (rate(sharing_affinity_decision_seconds_bucket[$__rate_interval])))",
              "legendFormat": "p50",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "B",
              "expr": "histogram_quantile(0.99, sum by (le) (rate(sharing_affinity_decision_seconds_bucket[$__rate_interval])))",
              "legendFormat": "p99",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "s",
              "custom": {
                "fillOpacity": 10,
                "lineWidth": 1,
                "showPoints": "never"
              },
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 14,
          "type": "timeseries",
          "title": "Extractors",
          "description": "Left: evaluations. Right: the share of devices that a claim could not use because it sets no key. If this share stays high, the extractors may read the wrong field.",
          "gridPos": {
            "x": 16,
            "y": 48,
            "w": 8,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "60 * sum(rate(sharing_affinity_extractor_evaluations_total[$__rate_interval]))",
              "legendFormat": "evaluations",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "B",
              "expr": "sum(rate(sharing_affinity_no_keys_extracted_total[$__rate_interval])) / (sum(rate(sharing_affinity_no_keys_extracted_total[$__rate_interval])) + sum(rate(sharing_affinity_lock_conflict_total[$__rate_interval])) + sum(rate(sharing_affinity_compatible_reuse_total[$__rate_interval])))",
              "legendFormat": "without keys",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "suffix:/min",
              "custom": {
                "fillOpacity": 10,
                "lineWidth": 1,
                "showPoints": "never",
                "axisSoftMax": 1
              },
              "min": 0
            },
            "overrides": [
              {
                "matcher": {
                  "id": "byFrameRefID",
                  "options": "B"
                },
                "properties": [
                  {
                    "id": "unit",
                    "value": "percentunit"
                  },
                  {
                    "id": "max",
                    "value": 1
                  },
                  {
                    "id": "custom.axisPlacement",
                    "value": "right"
                  },
                  {
                    "id": "custom.axisGridShow",
                    "value": false
                  },
                  {
                    "id": "custom.fillOpacity",
                    "value": 0
                  },
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "orange"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byName",
                  "options": "evaluations"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "blue"
                    }
                  }
                ]
              }
            ]
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 15,
          "type": "timeseries",
          "title": "Writes",
          "description": "Writes of allocations, by outcome, and released allocations. For the red ones, look at the log of the operator.",
          "gridPos": {
            "x": 0,
            "y": 56,
            "w": 8,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "60 * sum by (outcome) (rate(sharing_affinity_claim_writes_total[$__rate_interval]))",
              "legendFormat": "{{ "{{" }}outcome}}",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "B",
              "expr": "60 * sum(rate(sharing_affinity_releases_total[$__rate_interval]))",
              "legendFormat": "released",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "suffix:/min",
              "custom": {
                "fillOpacity": 0,
                "lineWidth": 1,
                "showPoints": "never",
                "axisSoftMax": 1
              },
              "min": 0
            },
            "overrides": [
              {
                "matcher": {
                  "id": "byName",
                  "options": "written"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "green"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byName",
                  "options": "released"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "blue"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/^(conflict|gone|taken|retry)$/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "yellow"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/^(rejected|forbidden|dropped|no lease|unknown)$/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "red"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byValue",
                  "options": {
                    "reducer": "allIsZero",
                    "op": "gte",
                    "value": 0
                  }
                },
                "properties": [
                  {
                    "id": "custom.hideFrom",
                    "value": {
                      "legend": true,
                      "tooltip": true,
                      "viz": true
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byName",
                  "options": "written"
                },
                "properties": [
                  {
                    "id": "custom.hideFrom",
                    "value": {
                      "legend": false,
                      "tooltip": false,
                      "viz": false
                    }
                  }
                ]
              }
            ]
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 16,
          "type": "timeseries",
          "title": "Write time",
          "description": "Time from a decision to the end of its write.",
          "gridPos": {
            "x": 8,
            "y": 56,
            "w": 8,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "histogram_quantile(0.5, sum by (le) (rate(sharing_affinity_claim_write_seconds_bucket[$__rate_interval])))",
              "legendFormat": "p50",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "B",
              "expr": "histogram_quantile(0.99, sum by (le) (rate(sharing_affinity_claim_write_seconds_bucket[$__rate_interval])))",
              "legendFormat": "p99",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "s",
              "custom": {
                "fillOpacity": 10,
                "lineWidth": 1,
                "showPoints": "never"
              },
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 17,
          "type": "timeseries",
          "title": "Errors",
          "description": "Errors in the last hour. All values should be zero. The alerts of the same names say what to do.",
          "gridPos": {
            "x": 16,
            "y": 56,
            "w": 8,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "sum(increase(sharing_affinity_audit_differences_total[1h]))",
              "legendFormat": "audit differences",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "B",
              "expr": "sum(increase(sharing_affinity_late_wakeups_total[1h]))",
              "legendFormat": "late wake-ups",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "C",
              "expr": "sum(increase(sharing_affinity_refused_objects_total[1h]))",
              "legendFormat": "refused objects",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "D",
              "expr": "sum(increase(sharing_affinity_events_dropped_total[1h]))",
              "legendFormat": "dropped Events",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "E",
              "expr": "sum(increase(sharing_affinity_planner_errors_total[1h]))",
              "legendFormat": "planner errors",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "custom": {
                "fillOpacity": 10,
                "lineWidth": 1,
                "showPoints": "never",
                "axisSoftMax": 4
              },
              "min": 0,
              "decimals": 0
            },
            "overrides": [
              {
                "matcher": {
                  "id": "byName",
                  "options": "audit differences"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "red"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byName",
                  "options": "late wake-ups"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "orange"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byName",
                  "options": "refused objects"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "yellow"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byName",
                  "options": "dropped Events"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "purple"
                    }
                  }
                ]
              }
            ]
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 18,
          "type": "row",
          "title": "Processes",
          "collapsed": false,
          "gridPos": {
            "x": 0,
            "y": 64,
            "w": 24,
            "h": 1
          },
          "panels": []
        },
        {
          "id": 19,
          "type": "timeseries",
          "title": "Last update from the API server",
          "description": "Time since the last message of the API server, by kind. After 100 s (--stale-after), the operator allocates nothing.",
          "gridPos": {
            "x": 0,
            "y": 65,
            "w": 6,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max by (kind) (sharing_affinity_feed_age_seconds)",
              "legendFormat": "{{ "{{" }}kind}}",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "suffix:s",
              "custom": {
                "fillOpacity": 0,
                "lineWidth": 1,
                "showPoints": "never",
                "axisSoftMax": 120,
                "thresholdsStyle": {
                  "mode": "dashed"
                }
              },
              "min": 0,
              "thresholds": {
                "mode": "absolute",
                "steps": [
                  {
                    "color": "transparent",
                    "value": null
                  },
                  {
                    "color": "red",
                    "value": 100
                  }
                ]
              },
              "color": {
                "mode": "palette-classic"
              }
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 20,
          "type": "timeseries",
          "title": "Event loop blocked",
          "description": "Longest time that an operator was blocked. Above 1 s, it needs more CPU.",
          "gridPos": {
            "x": 6,
            "y": 65,
            "w": 6,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "label_replace(max by (pod) (sharing_affinity_loop_lag_seconds), \"pod\", \"$1\", \"pod\", \"sharing-affinity-(.+)\")",
              "legendFormat": "{{ "{{" }}pod}}",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "s",
              "custom": {
                "fillOpacity": 0,
                "lineWidth": 1,
                "showPoints": "never"
              },
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 43,
          "type": "timeseries",
          "title": "Wait for decisions",
          "description": "Longest wait of a pod for its decision, and longest turn of the engine. Above a few seconds, the operator needs more CPU.",
          "gridPos": {
            "x": 12,
            "y": 65,
            "w": 6,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max(sharing_affinity_oldest_undecided_pod_seconds)",
              "legendFormat": "oldest undecided pod",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "B",
              "expr": "max(sharing_affinity_longest_turn_seconds)",
              "legendFormat": "longest turn",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "s",
              "custom": {
                "fillOpacity": 0,
                "lineWidth": 1,
                "showPoints": "never"
              },
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 21,
          "type": "timeseries",
          "title": "Memory",
          "description": "Resident memory of operators and webhooks.",
          "gridPos": {
            "x": 18,
            "y": 65,
            "w": 6,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "label_replace(process_resident_memory_bytes{job=\"sharing-affinity-metrics\"}, \"pod\", \"$1\", \"pod\", \"sharing-affinity-(.+)\")",
              "legendFormat": "{{ "{{" }}pod}}",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "bytes",
              "custom": {
                "fillOpacity": 0,
                "lineWidth": 1,
                "showPoints": "never"
              },
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 22,
          "type": "row",
          "title": "Admission and drivers",
          "collapsed": false,
          "gridPos": {
            "x": 0,
            "y": 73,
            "w": 24,
            "h": 1
          },
          "panels": []
        },
        {
          "id": 23,
          "type": "timeseries",
          "title": "Slices checked at admission",
          "description": "Answers of the webhook about SharingAffinitySlices.",
          "gridPos": {
            "x": 0,
            "y": 74,
            "w": 6,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "60 * sum by (verdict) (rate(sharing_affinity_webhook_reviews_total[$__rate_interval]))",
              "legendFormat": "{{ "{{" }}verdict}}",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "suffix:/min",
              "custom": {
                "fillOpacity": 10,
                "lineWidth": 1,
                "showPoints": "never",
                "axisSoftMax": 1
              },
              "min": 0
            },
            "overrides": [
              {
                "matcher": {
                  "id": "byName",
                  "options": "allowed"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "green"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byName",
                  "options": "refused"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "orange"
                    }
                  }
                ]
              }
            ]
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 24,
          "type": "timeseries",
          "title": "Admission time",
          "description": "Time of the webhook to check one slice.",
          "gridPos": {
            "x": 6,
            "y": 74,
            "w": 6,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "histogram_quantile(0.99, sum by (le) (rate(sharing_affinity_webhook_review_seconds_bucket[$__rate_interval])))",
              "legendFormat": "p99",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "s",
              "custom": {
                "fillOpacity": 10,
                "lineWidth": 1,
                "showPoints": "never"
              },
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 25,
          "type": "timeseries",
          "title": "Claims on nodes",
          "description": "Claims that drivers prepared and unprepared, by outcome. Incompatible and rejected: the device is in use with another value.",
          "gridPos": {
            "x": 12,
            "y": 74,
            "w": 12,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "60 * sum by (driver, operation, outcome) (rate(affinity_driver_claims_total[$__rate_interval]))",
              "legendFormat": "{{ "{{" }}driver}} {{ "{{" }}operation}} {{ "{{" }}outcome}}",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "B",
              "expr": "60 * sum by (driver, key) (rate(affinity_driver_affinity_rejections_total{key!=\"\"}[$__rate_interval]))",
              "legendFormat": "{{ "{{" }}driver}} rejected for {{ "{{" }}key}}",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "suffix:/min",
              "custom": {
                "fillOpacity": 0,
                "lineWidth": 1,
                "showPoints": "never",
                "axisSoftMax": 1
              },
              "min": 0
            },
            "overrides": [
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/ prepare ok$/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "green"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/ unprepare ok$/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "fixed",
                      "fixedColor": "blue"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/ busy$/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "yellow"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/ (error|claim|config|incompatible|hardware|internal)$/"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "red"
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/ rejected for /"
                },
                "properties": [
                  {
                    "id": "color",
                    "value": {
                      "mode": "shades",
                      "fixedColor": "purple"
                    }
                  },
                  {
                    "id": "custom.lineStyle",
                    "value": {
                      "fill": "dash",
                      "dash": [
                        10,
                        10
                      ]
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byValue",
                  "options": {
                    "reducer": "allIsZero",
                    "op": "gte",
                    "value": 0
                  }
                },
                "properties": [
                  {
                    "id": "custom.hideFrom",
                    "value": {
                      "legend": true,
                      "tooltip": true,
                      "viz": true
                    }
                  }
                ]
              },
              {
                "matcher": {
                  "id": "byRegexp",
                  "options": "/prepare ok$/"
                },
                "properties": [
                  {
                    "id": "custom.hideFrom",
                    "value": {
                      "legend": false,
                      "tooltip": false,
                      "viz": false
                    }
                  }
                ]
              }
            ]
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 26,
          "type": "row",
          "title": "Preemption of locks",
          "collapsed": false,
          "gridPos": {
            "x": 0,
            "y": 82,
            "w": 24,
            "h": 1
          },
          "panels": []
        },
        {
          "id": 27,
          "type": "timeseries",
          "title": "Closed devices",
          "description": "Devices that are kept for a waiting pod. sharing-affinity locks names the pods.",
          "gridPos": {
            "x": 0,
            "y": 83,
            "w": 8,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max(sharing_affinity_closed_devices and on (instance) sharing_affinity_leader == 1)",
              "legendFormat": "closed",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "custom": {
                "fillOpacity": 10,
                "lineWidth": 1,
                "showPoints": "never",
                "axisSoftMax": 1
              },
              "min": 0,
              "decimals": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 28,
          "type": "timeseries",
          "title": "Closings",
          "description": "Devices that were closed, and those that were reopened before their pod got them. If most end as stalled, the holders do not leave, and closing does not help.",
          "gridPos": {
            "x": 8,
            "y": 83,
            "w": 8,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "60 * sum(rate(sharing_affinity_closings_total[$__rate_interval]))",
              "legendFormat": "closed",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "B",
              "expr": "60 * sum by (reason) (rate(sharing_affinity_reopenings_total[$__rate_interval]))",
              "legendFormat": "reopened: {{ "{{" }}reason}}",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "suffix:/min",
              "custom": {
                "fillOpacity": 10,
                "lineWidth": 1,
                "showPoints": "never",
                "axisSoftMax": 1
              },
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 29,
          "type": "timeseries",
          "title": "Evictions",
          "description": "Requests to evict a holder. Refused: usually by a PodDisruptionBudget. Failed: the log of the operator has the answer of the API server.",
          "gridPos": {
            "x": 16,
            "y": 83,
            "w": 8,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "60 * sum by (outcome) (rate(sharing_affinity_evictions_total[$__rate_interval]))",
              "legendFormat": "{{ "{{" }}outcome}}",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "suffix:/min",
              "custom": {
                "fillOpacity": 10,
                "lineWidth": 1,
                "showPoints": "never",
                "axisSoftMax": 1
              },
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 40,
          "type": "row",
          "title": "Repacking",
          "collapsed": false,
          "gridPos": {
            "x": 0,
            "y": 91,
            "w": 24,
            "h": 1
          },
          "panels": []
        },
        {
          "id": 41,
          "type": "timeseries",
          "title": "Devices that could be freed",
          "description": "Locked devices that would be clean if the holders of each lock were packed. This is the most that repacking can free; sharing-affinity capacity simulates the moves.",
          "gridPos": {
            "x": 0,
            "y": 92,
            "w": 12,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max by (driver) (sharing_affinity_surplus_devices and on (instance) sharing_affinity_leader == 1)",
              "legendFormat": "{{ "{{" }}driver}}",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "custom": {
                "fillOpacity": 10,
                "lineWidth": 1,
                "showPoints": "never",
                "axisSoftMax": 1
              },
              "min": 0,
              "decimals": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 42,
          "type": "timeseries",
          "title": "Freed in the last hour",
          "description": "Devices that waiting pods got by repacking, and the pods that were moved for it. Always 0 without --repack.",
          "gridPos": {
            "x": 12,
            "y": 92,
            "w": 12,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "sum(increase(sharing_affinity_repacked_devices_total[1h]))",
              "legendFormat": "devices",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            },
            {
              "refId": "B",
              "expr": "sum(increase(sharing_affinity_moved_pods_total[1h]))",
              "legendFormat": "moved pods",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "custom": {
                "fillOpacity": 10,
                "lineWidth": 1,
                "showPoints": "never",
                "axisSoftMax": 1
              },
              "min": 0,
              "decimals": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        },
        {
          "id": 44,
          "type": "row",
          "title": "Devices that keep their setting",
          "collapsed": false,
          "gridPos": {
            "x": 0,
            "y": 100,
            "w": 24,
            "h": 1
          },
          "panels": []
        },
        {
          "id": 45,
          "type": "timeseries",
          "title": "Warm and cold starts",
          "description": "Clean devices that were allocated, in pools with keepsSetting. Warm: the device already had the claim's setting. Cold: it had to change its setting.",
          "gridPos": {
            "x": 0,
            "y": 101,
            "w": 24,
            "h": 8
          },
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "targets": [
            {
              "refId": "A",
              "expr": "60 * sum by (start) (rate(sharing_affinity_device_starts_total[$__rate_interval]))",
              "legendFormat": "{{ "{{" }}start}}",
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              }
            }
          ],
          "fieldConfig": {
            "defaults": {
              "unit": "suffix:/min",
              "custom": {
                "fillOpacity": 10,
                "lineWidth": 1,
                "showPoints": "never",
                "axisSoftMax": 1
              },
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "showLegend": true,
              "displayMode": "list",
              "placement": "bottom",
              "calcs": []
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          }
        }
      ]
    }
kind: ConfigMap
metadata:
  name: sharing-affinity-dashboard
  namespace: {{ include "sharing-affinity.namespace" . }}
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity", "grafana_dashboard": "1"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) (fromJson `{"kustomize.toolkit.fluxcd.io/substitute": "disabled"}`) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  name: sharing-affinity-metrics
  namespace: {{ include "sharing-affinity.namespace" . }}
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) (fromJson `{"kubernetes.io/service-account.name": "sharing-affinity-metrics"}`) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
type: kubernetes.io/service-account-token
---
apiVersion: v1
kind: Service
metadata:
  name: sharing-affinity-metrics
  namespace: {{ include "sharing-affinity.namespace" . }}
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/name": "sharing-affinity-metrics", "app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  clusterIP: None
  ports:
  - name: metrics
    port: 8080
    targetPort: 8080
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/part-of: sharing-affinity
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: sharing-affinity
  namespace: {{ include "sharing-affinity.namespace" . }}
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  groups:
  - interval: 30s
    name: sharing-affinity.state
    rules:
    - expr: max(sharing_affinity_locked_devices and on (instance) sharing_affinity_leader == 1)
      record: sharing_affinity:locked_devices:max
    - expr: max(sharing_affinity_unreconstructable_devices and on (instance) sharing_affinity_leader == 1)
      record: sharing_affinity:unreconstructable_devices:max
    - expr: max(sharing_affinity_pending_pods and on (instance) sharing_affinity_leader == 1)
      record: sharing_affinity:pending_pods:max
    - expr: histogram_quantile(0.99, sum by (le) (rate(sharing_affinity_decision_seconds_bucket[10m])))
      record: sharing_affinity:decision_seconds:p99
  - name: sharing-affinity.rollback
    rules:
    - alert: SharingAffinityUnreconstructableDevices
      annotations:
        description: Delete the pods that use these devices, or go back to the old extractors.
        runbook: docs/troubleshooting.md#sharingaffinityunreconstructabledevices
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinityunreconstructabledevices" | quote }}
        summary: '{{ "{{" }} $value }} devices take no new claims because the keys of their holders are unknown or differ'
      expr: min_over_time(sharing_affinity:unreconstructable_devices:max[6h]) > 0 and sharing_affinity:unreconstructable_devices:max >= 0.9 * max_over_time(sharing_affinity:unreconstructable_devices:max[1d])
      for: 30m
      labels:
        severity: warning
    - alert: SharingAffinityConflictsWithoutReuse
      annotations:
        description: An extractor may return different values for equal settings.
        runbook: docs/troubleshooting.md#sharingaffinityconflictswithoutreuse
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinityconflictswithoutreuse" | quote }}
        summary: Many devices are locked to other values, and no claim joins a lock
      expr: sum(rate(sharing_affinity_lock_conflict_total[30m])) > 3 * sum(rate(sharing_affinity_lock_conflict_total[1d])) and sum(rate(sharing_affinity_compatible_reuse_total[1h])) == 0
      for: 1h
      labels:
        severity: warning
    - alert: SharingAffinityNoKeysExtracted
      annotations:
        description: Users may write a version of the configuration that the extractors do not know.
        runbook: docs/troubleshooting.md#sharingaffinitynokeysextracted
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinitynokeysextracted" | quote }}
        summary: More claims than usual do not set an affinity key
      expr: sum(rate(sharing_affinity_no_keys_extracted_total[30m])) > 0.01 and sum(rate(sharing_affinity_no_keys_extracted_total[30m])) > 3 * sum(rate(sharing_affinity_no_keys_extracted_total[1d]))
      for: 30m
      labels:
        severity: warning
    - alert: SharingAffinityPodsPending
      annotations:
        description: Run sharing-affinity capacity to tell a shortage from mistakes in pods and claims.
        runbook: docs/troubleshooting.md#sharingaffinitypodspending
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinitypodspending" | quote }}
        summary: '{{ "{{" }} $value }} pods wait for shared devices, more than in the week before'
      expr: quantile_over_time(0.95, sharing_affinity:pending_pods:max[2h]) > 1.5 * quantile_over_time(0.95, sharing_affinity:pending_pods:max[7d]) and quantile_over_time(0.95, sharing_affinity:pending_pods:max[2h]) > 5
      for: 1h
      labels:
        severity: warning
    - alert: SharingAffinityDecisionsSlow
      annotations:
        description: Check if the CPU of the operator is throttled.
        runbook: docs/troubleshooting.md#sharingaffinitydecisionsslow
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinitydecisionsslow" | quote }}
        summary: The operator needs {{ "{{" }} $value | humanizeDuration }} to decide about a pod (99th percentile)
      expr: sharing_affinity:decision_seconds:p99 > 0.1
      for: 15m
      labels:
        severity: warning
    - alert: SharingAffinityRestarts
      annotations:
        description: The last line of its log has the cause.
        runbook: docs/troubleshooting.md#sharingaffinityrestarts
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinityrestarts" | quote }}
        summary: '{{ "{{" }} $labels.instance }} has restarted {{ "{{" }} $value }} times in half an hour'
      expr: changes(process_start_time_seconds{job="sharing-affinity-metrics"}[30m]) > 2
      labels:
        severity: critical
  - name: sharing-affinity.health
    rules:
    - alert: SharingAffinityMixedKeys
      annotations:
        description: Run sharing-affinity locks, and delete the pods of the claims that it names first.
        runbook: docs/troubleshooting.md#sharingaffinitymixedkeys
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinitymixedkeys" | quote }}
        summary: Pods with different settings share {{ "{{" }} $value }} devices
      expr: max(sharing_affinity_mixed_devices) > 0
      for: 1m
      labels:
        severity: critical
    - alert: SharingAffinityNoLeader
      annotations:
        description: New pods wait for shared devices. Running pods continue.
        runbook: docs/troubleshooting.md#sharingaffinitynoleader
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinitynoleader" | quote }}
        summary: No operator allocates devices
      expr: (sum(sharing_affinity_leader) or vector(0)) < 1
      for: 2m
      labels:
        severity: critical
    - alert: SharingAffinityTwoLeaders
      annotations:
        description: Pods with different settings could get one device. Scale the Deployment to one replica.
        runbook: docs/troubleshooting.md#sharingaffinitytwoleaders
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinitytwoleaders" | quote }}
        summary: '{{ "{{" }} $value }} operators are leaders at the same time'
      expr: sum(sharing_affinity_leader) > 1
      for: 1m
      labels:
        severity: critical
    - alert: SharingAffinityFeedStale
      annotations:
        description: The operator allocates nothing until this is solved. /readyz shows the error.
        runbook: docs/troubleshooting.md#sharingaffinityfeedstale
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinityfeedstale" | quote }}
        summary: '{{ "{{" }} $labels.instance }} gets no updates about {{ "{{" }} $labels.kind }} objects'
      expr: sharing_affinity_feed_fresh == 0
      for: 5m
      labels:
        severity: warning
    - alert: SharingAffinityWritesFail
      annotations:
        description: The log of the operator has the answers of the API server.
        runbook: docs/troubleshooting.md#sharingaffinitywritesfail
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinitywritesfail" | quote }}
        summary: 'The API server does not accept allocations: {{ "{{" }} $labels.outcome }}'
      expr: sum by (outcome) (rate(sharing_affinity_claim_writes_total{outcome=~"rejected|forbidden|unknown"}[10m])) > 0
      for: 10m
      labels:
        severity: warning
    - alert: SharingAffinityEvictionsFail
      annotations:
        description: Run sharing-affinity doctor. The log of the operator has the answers of the API server.
        runbook: docs/troubleshooting.md#sharingaffinityevictionsfail
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinityevictionsfail" | quote }}
        summary: The operator cannot evict holders for pods of higher priority
      expr: sum(increase(sharing_affinity_evictions_total{outcome="failed"}[1h])) > 10 and sum(increase(sharing_affinity_evictions_total{outcome="evicted"}[1h])) == 0
      for: 5m
      labels:
        severity: warning
    - alert: SharingAffinityPlannerErrors
      annotations:
        description: Allocation continues. Report a bug with the log of the operator.
        runbook: docs/troubleshooting.md#sharingaffinityplannererrors
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinityplannererrors" | quote }}
        summary: The {{ "{{" }} $labels.planner }} planner of the operator had an internal error
      expr: sum by (planner) (increase(sharing_affinity_planner_errors_total[1h])) > 0
      labels:
        severity: warning
    - alert: SharingAffinityAuditDifference
      annotations:
        description: Report a bug with the log of the operator.
        runbook: docs/troubleshooting.md#sharingaffinityauditdifference
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinityauditdifference" | quote }}
        summary: The operator corrected an error in its memory
      expr: increase(sharing_affinity_audit_differences_total[1h]) > 0
      labels:
        severity: critical
    - alert: SharingAffinityLateWakeups
      annotations:
        description: Report a bug with the Events of such a pod.
        runbook: docs/troubleshooting.md#sharingaffinitylatewakeups
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinitylatewakeups" | quote }}
        summary: Pods got their devices later than possible
      expr: increase(sharing_affinity_late_wakeups_total[1h]) > 5
      labels:
        severity: info
    - alert: SharingAffinityExtractorsFail
      annotations:
        description: The condition ExtractorsHealthy of these objects names the extractors.
        runbook: docs/troubleshooting.md#sharingaffinityextractorsfail
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinityextractorsfail" | quote }}
        summary: The extractors of {{ "{{" }} $value }} SharingAffinitySlices or SharingAffinityDrivers fail on claims
      expr: max(sharing_affinity_failing_slices) > 0 or max(sharing_affinity_failing_drivers) > 0
      for: 5m
      labels:
        severity: warning
    - alert: SharingAffinityKeysIneffective
      annotations:
        description: The condition KeysEffective of the SharingAffinityDriver names the key and the likely fix.
        runbook: docs/troubleshooting.md#sharingaffinitykeysineffective
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinitykeysineffective" | quote }}
        summary: '{{ "{{" }} $value }} keys let different settings share a device'
      expr: max(sharing_affinity_ineffective_keys) > 0
      for: 5m
      labels:
        severity: warning
    - alert: SharingAffinityObjectsRefused
      annotations:
        description: The operator ignores these objects. Its log names them.
        runbook: docs/troubleshooting.md#sharingaffinityobjectsrefused
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinityobjectsrefused" | quote }}
        summary: The operator cannot read some {{ "{{" }} $labels.kind }} objects
      expr: sum by (kind) (increase(sharing_affinity_refused_objects_total[1h])) > 0
      labels:
        severity: warning
    - alert: SharingAffinityEventsDropped
      annotations:
        description: Use sharing-affinity explain instead.
        runbook: docs/troubleshooting.md#sharingaffinityeventsdropped
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinityeventsdropped" | quote }}
        summary: Some Events about pods are missing
      expr: sum(increase(sharing_affinity_events_dropped_total[1h])) > 100
      labels:
        severity: info
    - alert: SharingAffinityLoopHeld
      annotations:
        description: Raise the CPU request of the process.
        runbook: docs/troubleshooting.md#sharingaffinityloopheld
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinityloopheld" | quote }}
        summary: '{{ "{{" }} $labels.instance }} was blocked for {{ "{{" }} $value | humanizeDuration }}'
      expr: max_over_time(sharing_affinity_loop_lag_seconds[5m]) > 1
      for: 15m
      labels:
        severity: warning
    - alert: SharingAffinityDecisionsLate
      annotations:
        description: Raise the CPU request of the operator.
        runbook: docs/troubleshooting.md#sharingaffinitydecisionslate
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinitydecisionslate" | quote }}
        summary: A pod has waited {{ "{{" }} $value | humanizeDuration }} for a decision of {{ "{{" }} $labels.instance }}
      expr: sharing_affinity_oldest_undecided_pod_seconds > 30
      for: 2m
      labels:
        severity: warning
    - alert: SharingAffinityLongTurns
      annotations:
        description: New pods wait for the end of a turn. Raise the CPU request of the operator.
        runbook: docs/troubleshooting.md#sharingaffinitylongturns
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinitylongturns" | quote }}
        summary: One turn of {{ "{{" }} $labels.instance }} took {{ "{{" }} $value | humanizeDuration }}
      expr: sharing_affinity_longest_turn_seconds > 5
      for: 15m
      labels:
        severity: warning
    - alert: SharingAffinityCertificateExpires
      annotations:
        description: The webhook could not renew it. Its log says why.
        runbook: docs/troubleshooting.md#sharingaffinitycertificateexpires
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinitycertificateexpires" | quote }}
        summary: The webhook certificate of {{ "{{" }} $labels.instance }} expires in {{ "{{" }} $value | humanizeDuration }}
      expr: sharing_affinity_webhook_certificate_expiry_timestamp_seconds - time() < 7 * 86400
      for: 1h
      labels:
        severity: warning
    - alert: SharingAffinityPrepareRejected
      annotations:
        description: Compare the driver's checks with its extractors. Do not turn sharing affinity off.
        runbook: docs/troubleshooting.md#sharingaffinitypreparerejected
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinitypreparerejected" | quote }}
        summary: Driver {{ "{{" }} $labels.driver }} refused a claim, because its device has another value of {{ "{{" }} $labels.key }}
      expr: sum by (driver, key) (increase(affinity_driver_affinity_rejections_total[30m])) > 0
      labels:
        severity: warning
  - name: sharing-affinity.capacity
    rules:
    - alert: SharingAffinityShortage
      annotations:
        description: Run sharing-affinity capacity to see how many nodes are missing, and what a drain would free.
        runbook: docs/troubleshooting.md#sharingaffinityshortage
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinityshortage" | quote }}
        summary: '{{ "{{" }} $value }} pods wait for room on devices of driver {{ "{{" }} $labels.driver }}'
      expr: sum by (driver) (sharing_affinity_waiting_pods{category="shortage"} and on (instance) sharing_affinity_leader == 1) > 0
      for: 30m
      labels:
        severity: warning
    - alert: SharingAffinityNodeGroupPaused
      annotations:
        description: Check that the driver publishes matching devices on new nodes.
        runbook: docs/troubleshooting.md#sharingaffinitynodegrouppaused
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinitynodegrouppaused" | quote }}
        summary: Node group {{ "{{" }} $labels.group }} asks for no nodes, because a new node brought no usable device
      expr: max by (group) (sharing_affinity_node_group_paused) == 1
      for: 1m
      labels:
        severity: warning
    - alert: SharingAffinityNodeGroupNotReady
      annotations:
        description: The reason of its condition Ready says why.
        runbook: docs/troubleshooting.md#sharingaffinitynodegroupnotready
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinitynodegroupnotready" | quote }}
        summary: Node group {{ "{{" }} $labels.group }} is not ready
      expr: max by (group) (sharing_affinity_node_group_ready) == 0 unless max by (group) (sharing_affinity_node_group_paused) == 1
      for: 10m
      labels:
        severity: warning
    - alert: SharingAffinityNodeGroupAtMaximum
      annotations:
        description: Raise maxNodes, or free devices.
        runbook: docs/troubleshooting.md#sharingaffinitynodegroupatmaximum
        runbook_url: {{ print (.Values.monitoring.docsUrl | default "") "docs/troubleshooting.md#sharingaffinitynodegroupatmaximum" | quote }}
        summary: '{{ "{{" }} $value }} pods wait for node group {{ "{{" }} $labels.group }}, which has reached its maxNodes'
      expr: max by (group) (sharing_affinity_node_group_waiting_pods) > 0 and max by (group) (sharing_affinity_node_group_limited) == 1
      for: 15m
      labels:
        severity: warning
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: sharing-affinity
  namespace: {{ include "sharing-affinity.namespace" . }}
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  endpoints:
  - interval: 15s
    path: /metrics
    port: metrics
    scrapeTimeout: 10s
  jobLabel: app.kubernetes.io/name
  namespaceSelector:
    any: true
  selector:
    matchLabels:
      app.kubernetes.io/name: sharing-affinity-metrics
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: sharing-affinity-namespaces
  namespace: {{ include "sharing-affinity.namespace" . }}
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  endpoints:
  - authorization:
      credentials:
        key: token
        name: sharing-affinity-metrics
    interval: 15s
    path: /metrics/namespaces
    port: metrics
    relabelings:
    - action: keep
      regex: sharing-affinity-operator
      sourceLabels:
      - __meta_kubernetes_pod_label_app_kubernetes_io_name
    - action: replace
      replacement: sharing-affinity-namespaces
      targetLabel: job
    scrapeTimeout: 10s
  selector:
    matchLabels:
      app.kubernetes.io/name: sharing-affinity-metrics
{{- end }}
