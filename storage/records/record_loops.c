/* The loops over the records of a batch, in C. They are optional: see compiled.py.
 *
 * They refuse nothing. At a record that is invalid or unusual they give up, and the Python code decides. The bytes come
 * from clients, so each read is compared with an end first, and no pointer moves beyond that end.
 */

#define Py_LIMITED_API 0x030B0000
#include <Python.h>
#include <stdbool.h>
#include <stdint.h>

typedef struct {
    const uint8_t *at, *end;
} Reader;

/* Read a zigzag varint of up to nine bytes. A tenth byte could overflow 64 bits. */
static inline bool read_varint(Reader *reader, int64_t *value) {
    uint64_t bits = 0;
    for (int shift = 0; shift < 63 && reader->at < reader->end; shift += 7) {
        uint8_t byte = *reader->at++;
        bits |= (uint64_t)(byte & 127) << shift;
        if (byte < 128) {
            *value = (int64_t)(bits >> 1) ^ -(int64_t)(bits & 1);
            return true;
        }
    }
    return false;
}

/* Read a length that is at least `least`, and skip so many bytes. The length -1 stands for None. */
static inline bool skip_field(Reader *reader, int64_t least, int64_t *length) {
    if (!read_varint(reader, length) || *length < least || *length > reader->end - reader->at) return false;
    if (*length > 0) reader->at += *length;
    return true;
}

/* Move `batch` over one record, and read its timestamp delta. `record` then has the fields after that. */
static inline bool open_record(Reader *batch, Reader *record, int64_t *stamp) {
    int64_t length;
    if (!skip_field(batch, 1, &length)) return false;
    *record = (Reader){batch->at - length + 1, batch->at}; /* the first byte is unused */
    return read_varint(record, stamp);
}

static bool scan_batch(Reader batch, Py_ssize_t count, int64_t *earliest, int64_t *latest, bool *keyless) {
    for (Py_ssize_t number = 0; number < count; number++) {
        Reader record;
        int64_t stamp, delta, key, length, headers;
        if (!open_record(&batch, &record, &stamp)) return false;
        if (!read_varint(&record, &delta) || delta != number) return false;
        if (!skip_field(&record, -1, &key) || !skip_field(&record, -1, &length)) return false;
        if (!read_varint(&record, &headers) || headers < 0) return false;
        for (; headers > 0; headers--) {
            if (!skip_field(&record, 0, &length) || !skip_field(&record, -1, &length)) return false;
        }
        if (record.at != record.end) return false;
        if (stamp < *earliest) *earliest = stamp;
        if (stamp > *latest) *latest = stamp;
        if (key < 0) *keyless = true;
    }
    return count > 0 && batch.at == batch.end;
}

static Reader reader_of(const Py_buffer *body) {
    const uint8_t *start = body->buf;
    return (Reader){start, body->len ? start + body->len : start}; /* an empty buffer may be NULL */
}

static PyObject *scan(PyObject *Py_UNUSED(module), PyObject *arguments) {
    Py_buffer body;
    Py_ssize_t count;
    if (!PyArg_ParseTuple(arguments, "y*n", &body, &count)) return NULL;
    int64_t earliest = INT64_MAX, latest = INT64_MIN;
    bool keyless = false;
    bool valid = scan_batch(reader_of(&body), count, &earliest, &latest, &keyless);
    PyBuffer_Release(&body);
    /* Py_RETURN_NONE of newer headers does not count the reference, which Python 3.11 needs. */
    if (!valid) return Py_NewRef(Py_None);
    return Py_BuildValue("LLO", (long long)earliest, (long long)latest, keyless ? Py_True : Py_False);
}

static PyObject *skip_earlier(PyObject *Py_UNUSED(module), PyObject *arguments) {
    Py_buffer body;
    Py_ssize_t count, skipped = 0, position = 0;
    PyObject *limit;
    if (!PyArg_ParseTuple(arguments, "y*nO!", &body, &count, &PyLong_Type, &limit)) return NULL;
    int overflow;
    long long least = PyLong_AsLongLongAndOverflow(limit, &overflow);
    Reader batch = reader_of(&body), record;
    int64_t stamp;
    while (!overflow && skipped < count && open_record(&batch, &record, &stamp) && stamp < least) {
        skipped++;
        position = batch.at - (const uint8_t *)body.buf;
    }
    PyBuffer_Release(&body);
    return Py_BuildValue("nn", skipped, position);
}

static PyMethodDef functions[] = {
    {"scan", scan, METH_VARARGS, NULL},
    {"skip_earlier", skip_earlier, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

static PyModuleDef definition = {PyModuleDef_HEAD_INIT, .m_name = "record_loops", .m_methods = functions};

PyMODINIT_FUNC PyInit_record_loops(void) {
    PyObject *module = PyModule_Create(&definition);
    /* setup.py defines SOURCE_CRC */
    if (module && PyModule_AddIntConstant(module, "SOURCE_CRC", SOURCE_CRC) < 0) Py_CLEAR(module);
    return module;
}
