package io.github.ottla;

/** The fate of a record in a share group, in the order of ottla.h. */
public enum Verdict {
    /** It is done. */
    ACCEPT,
    /** It is delivered again. */
    RELEASE,
    /** It has failed for good. */
    REJECT,
    /** Its lock starts again. */
    RENEW
}
