objectStore: {url: "s3://records"}
