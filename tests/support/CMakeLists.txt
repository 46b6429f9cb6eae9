# This library is never instrumented, because it is called before the sanitizer runtime is
# initialized.
add_library(wrong_clock MODULE preloaded_clock.cpp)
understudy_warnings(wrong_clock)
set_target_properties(wrong_clock PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)

# Small services with record-level handlers, which many tests run.
foreach(name record_counter record_tags)
  understudy_schemas(TARGET ${name}_schemas FILES ${name}.capnp)
  understudy_library(${name} SOURCES ${name}.cpp LINK understudy::runtime ${name}_schemas)
endforeach()
