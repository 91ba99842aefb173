"""A Django project with a setting. docs/reference/PYTHON.md quotes it.

In the parent directory, run `python -m django runserver --settings django_service.settings`, or
`gunicorn -c /dev/null -w 4 django_service.wsgi`. The gunicorn.conf.py there belongs to the Flask example.
"""
