import java.lang.reflect.Constructor;
import java.lang.reflect.Executable;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Type;
import java.util.Arrays;
import java.util.Collections;
import java.util.jar.JarEntry;
import java.util.jar.JarFile;
import java.util.stream.Collectors;

/** Prints the public items of a jar, which is also on the class path, for compare.py. */
public final class JavaFacts {
    private JavaFacts() {}

    public static void main(String[] arguments) throws Exception {
        try (JarFile jar = new JarFile(arguments[0])) {
            System.out.println("module\t" + jar.getManifest().getMainAttributes().getValue("Automatic-Module-Name"));
            for (JarEntry entry : Collections.list(jar.entries())) {
                if (entry.getName().endsWith(".class")) {
                    String name = entry.getName().replaceAll("\\.class$", "").replace('/', '.');
                    Class<?> type = Class.forName(name, false, JavaFacts.class.getClassLoader());
                    if (isPublic(type)) {
                        describe(type);
                    }
                }
            }
        }
    }

    private static boolean isPublic(Class<?> type) {
        return type == null || Modifier.isPublic(type.getModifiers()) && isPublic(type.getEnclosingClass());
    }

    private static boolean isOwn(Class<?> type) {
        return type.getName().startsWith("io.github.ottla.");
    }

    private static void describe(Class<?> type) {
        print(type, type.isEnum() ? "is an enum" : type.isRecord() ? "is a record" : "is a type");
        if (!Modifier.isFinal(type.getModifiers())) {
            print(type, "can be extended");
        }
        describeSupertypes(type, type);
        for (Field field : type.getFields()) {
            print(type, (Modifier.isStatic(field.getModifiers()) ? "static " : "") + nameOf(field.getGenericType()) + " "
                + field.getName());
        }
        for (Constructor<?> constructor : type.getConstructors()) {
            print(type, "new" + parametersOf(constructor));
        }
        for (Method method : type.getMethods()) {
            if (method.isBridge() || !isOwn(method.getDeclaringClass()) || isOfObject(method)) {
                continue;
            }
            String signature = nameOf(method.getGenericReturnType()) + " " + method.getName() + parametersOf(method);
            print(type, (Modifier.isStatic(method.getModifiers()) ? "static " : "") + signature);
            if (Modifier.isAbstract(method.getModifiers())) {
                print(type, "requires " + signature);
            }
        }
    }

    /** Every class has these, with or without an override. */
    private static boolean isOfObject(Method method) {
        return Arrays.stream(Object.class.getMethods()).anyMatch(inherited -> inherited.getName().equals(method.getName())
            && Arrays.equals(inherited.getParameterTypes(), method.getParameterTypes()));
    }

    private static void describeSupertypes(Class<?> type, Class<?> ancestor) {
        if (ancestor == null || ancestor == Object.class || ancestor == Enum.class || ancestor == Record.class) {
            return;
        }
        if (ancestor != type && isPublic(ancestor)) {
            print(type, "is a " + nameOf(ancestor));
        }
        describeSupertypes(type, ancestor.getSuperclass());
        // The interfaces above those of the JDK and of JUnit depend on their versions.
        if (isOwn(ancestor)) {
            Arrays.stream(ancestor.getInterfaces()).forEach(implemented -> describeSupertypes(type, implemented));
        }
    }

    /** A checked exception is part of a signature: a caller's catch stops compiling without it. */
    private static String parametersOf(Executable executable) {
        Type[] thrown = executable.getGenericExceptionTypes();
        return "(" + namesOf(executable.getGenericParameterTypes()) + (executable.isVarArgs() ? "...)" : ")")
            + (thrown.length == 0 ? "" : " throws " + namesOf(thrown));
    }

    private static String namesOf(Type[] types) {
        return Arrays.stream(types).map(JavaFacts::nameOf).collect(Collectors.joining(", "));
    }

    private static String nameOf(Type type) {
        return type.getTypeName().replace("java.lang.", "").replace("io.github.ottla.", "");
    }

    private static void print(Class<?> type, String fact) {
        System.out.println(type.getName() + "\t" + fact);
    }
}
