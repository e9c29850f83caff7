package io.github.ottla;

/** The start of a reader, or of a consumer in a partition without a committed offset. Each method returns a changed copy. */
public final class ReadOptions {
    final OptionList list;

    private ReadOptions(OptionList list) {
        this.list = list;
    }

    public static ReadOptions earliest() {
        return new ReadOptions(OptionList.EMPTY.with("start", "earliest"));
    }

    public static ReadOptions latest() {
        return new ReadOptions(OptionList.EMPTY.with("start", "latest"));
    }

    public static ReadOptions fromOffset(long offset) {
        return new ReadOptions(OptionList.EMPTY.with("offset", offset));
    }

    /** From the first record with this timestamp or a later one. */
    public static ReadOptions fromTime(long milliseconds) {
        return new ReadOptions(OptionList.EMPTY.with("time", milliseconds));
    }

    /** Reads only this partition. A consumer cannot choose one. */
    public ReadOptions partition(int index) {
        return new ReadOptions(list.with("partition", index));
    }

    /** Also reads the records of open and aborted transactions. */
    public ReadOptions uncommitted() {
        return new ReadOptions(list.with("uncommitted", true));
    }
}
