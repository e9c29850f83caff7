<?xml version="1.0" encoding="UTF-8"?>
<!-- The description in the jar. deploy/package/libraries.py compiles the jar, and sets the version. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.github.ottla</groupId>
  <artifactId>ottla</artifactId>
  <version>0.0.0</version>
  <description>A Kafka-compatible broker as a library</description>
  <licenses>
    <license>
      <name>Apache-2.0</name>
    </license>
  </licenses>
  <dependencies>
    <dependency>
      <groupId>net.java.dev.jna</groupId>
      <artifactId>jna</artifactId>
      <version>5.19.1</version>
    </dependency>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter-api</artifactId>
      <version>5.14.5</version>
      <optional>true</optional>
    </dependency>
  </dependencies>
</project>
