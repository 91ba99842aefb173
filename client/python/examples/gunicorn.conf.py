"""gunicorn reads this file from its working directory."""


def post_worker_init(worker: object) -> None:  # +
    from flask_service import node  # +

    node.start()  # +
    node.withdraw_on_sigterm()  # +
