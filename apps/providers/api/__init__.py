from apps.providers.api.runners import RunnerJobResponse
