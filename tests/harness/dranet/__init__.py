"""dranet, a DRA driver of other authors that moves network interfaces into pods, on real kubelets."""
