"""Reads the exports in s3://archive/unum with two executors, and prints each sample's row count and sum.

usage: spark-submit spark.py S3_ADDRESS
"""

import json
import sys

from pyspark.sql import SparkSession

spark = SparkSession.builder.config(
    map={
        "spark.hadoop.fs.s3a.endpoint": f"http://{sys.argv[1]}",
        "spark.hadoop.fs.s3a.endpoint.region": "us-east-1",
        "spark.hadoop.fs.s3a.path.style.access": "true",
        "spark.hadoop.fs.s3a.aws.credentials.provider": "org.apache.hadoop.fs.s3a.SimpleAWSCredentialsProvider",
        "spark.hadoop.fs.s3a.access.key": "key",
        "spark.hadoop.fs.s3a.secret.key": "secret",
        "spark.driver.host": "127.0.0.1",
        "spark.ui.enabled": "false",
    }
).getOrCreate()
spark.read.parquet("s3a://archive/unum/samples").createOrReplaceTempView("samples")
spark.read.option("mergeSchema", "true").parquet("s3a://archive/unum/rows/items").createOrReplaceTempView("items")
totals = spark.sql(
    """SELECT CONCAT(s.unum_cluster, '/', sample_id) AS sample, COUNT(*) AS rows, SUM(value) AS total
    FROM samples s JOIN items i
      ON i.unum_cluster = s.unum_cluster AND sampled_at BETWEEN first_sampled_at AND last_sampled_at
    GROUP BY 1"""
).collect()
# The list includes the driver.
assert len(spark.sparkContext._jsc.sc().statusTracker().getExecutorInfos()) == 3
print("result:", json.dumps({row.sample: [row.rows, row.total] for row in totals}))
