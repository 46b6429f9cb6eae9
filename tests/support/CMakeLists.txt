# This library is never instrumented, because it is called before the sanitizer runtime is
# initialized.
add_library(wrong_clock MODULE preloaded_clock.cpp)
target_compile_options(wrong_clock PRIVATE -Wall -Wextra -Wpedantic -Wconversion -Werror)
set_target_properties(wrong_clock PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
