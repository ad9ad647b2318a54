// Answers with Apache Avro's Java library, one line of JSON for each answer. __main__.py starts it.

import com.fasterxml.jackson.databind.ObjectMapper;
import java.lang.reflect.Method;
import java.util.*;
import java.util.stream.Stream;
import org.apache.avro.*;

public class Avro {
    static final ObjectMapper JSON = new ObjectMapper();

    public static void main(String[] testClasses) throws Exception {
        if (testClasses.length > 0) {
            pairs(testClasses);
            return;
        }
        for (String text : JSON.readValue(System.in, String[].class)) {
            System.out.println(JSON.writeValueAsString(printed(text)));
        }
    }

    /** The schema as the library prints it, or null if the checks that Confluent turns on refuse it. */
    static String printed(String text) {
        try {
            return new Schema.Parser(NameValidator.STRICT_VALIDATOR).parse(text).toString();
        } catch (RuntimeException refusal) {
            return null;
        }
    }

    /** Prints each pair of the schemas in Avro's tests, the library's verdict, and whether a test lists the pair. */
    static void pairs(String[] testClasses) throws Exception {
        Set<List<Object>> listed = new LinkedHashSet<>();
        for (String name : testClasses) {
            Class<?> test = Class.forName("org.apache.avro." + name);
            if (name.equals("TestSchemaCompatibility")) {
                for (Object pair : (List<?>) test.getField("COMPATIBLE_READER_WRITER_TEST_CASES").get(null)) {
                    listed.add(List.of(call(pair, "getReader"), call(pair, "getWriter")));
                }
            } else {
                for (Object row : ((Stream<?>) test.getMethod("data").invoke(null)).toList()) {
                    listed.add(Arrays.asList((Object[]) call(row, "get")).subList(0, 2));
                }
            }
        }
        List<Schema> all = listed.stream().flatMap(List::stream).map(Schema.class::cast).distinct().toList();
        for (Schema reader : all) {
            for (Schema writer : all) {
                var found = SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getResult();
                boolean reads = found.getIncompatibilities().isEmpty();
                var row = List.of("" + reader, "" + writer, reads, listed.contains(List.of(reader, writer)));
                System.out.println(JSON.writeValueAsString(row));
            }
        }
    }

    static Object call(Object target, String name) throws Exception {
        Method method = target.getClass().getMethod(name);
        method.setAccessible(true);
        return method.invoke(target);
    }
}
