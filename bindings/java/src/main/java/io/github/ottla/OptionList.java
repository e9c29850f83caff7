package io.github.ottla;

import java.util.HashMap;
import java.util.Map;

/** An immutable list of options or configs, as ottla.h takes it. */
record OptionList(Map<String, String> values) {
    static final OptionList EMPTY = new OptionList(Map.of());

    OptionList {
        values = Map.copyOf(values);
    }

    OptionList with(String name, Object value) {
        Map<String, String> more = new HashMap<>(values);
        more.put(name, value.toString());
        return new OptionList(more);
    }

    String[] texts() {
        return values.entrySet().stream().map(pair -> pair.getKey() + "=" + pair.getValue()).sorted().toArray(String[]::new);
    }
}
