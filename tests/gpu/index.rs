//! An index whose lists are trained and filled on the device is the one that the CPU builds.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use tensor_kernels::gpu::Options;
use tensor_kernels::{Fallback, Hit, Index, KMeansOptions, Kernels, Metric, Query, TrainOptions};

use crate::rows::{floats, view};
use crate::search::values;
use crate::{by_gpu, kernels, open, options, shared};

/// The file of a trained index, and its approximate answers, which depend on the list of every row.
fn trained(kernels: &Kernels, metric: Metric, after_training: impl Fn()) -> (Vec<u8>, Vec<Vec<Hit>>) {
    let (data, mut index, folder) =
        (values(1_500, 12, 1), Index::new(12).unwrap(), tempfile::tempdir().unwrap());
    index.add(&Vec::from_iter(0..1_500), view(&data, 12)).unwrap();
    index.train(kernels, &TrainOptions::new(metric)).unwrap();
    after_training();
    let answers =
        index.query(kernels, view(&data, 12), &Query::new(metric).top(5).with_recall(0.5)).unwrap().value;
    assert!(!answers.probing.unwrap().is_exact);
    index.save(folder.path().join("index")).unwrap();
    (std::fs::read(folder.path().join("index")).unwrap(), answers.nearest)
}

#[test]
fn training_gives_the_same_file_and_answers() {
    let Some(gpu) = shared() else { return };
    for metric in [Metric::Cosine, Metric::L2] {
        let gpu = kernels(Arc::clone(&gpu));
        assert!(
            trained(&gpu, metric, || ()) == trained(&Kernels::detect().unwrap(), metric, || ()),
            "{metric}"
        );
        // The neighbours of the calibration are assigned, and then all rows.
        assert_eq!(["kmeans", "quantize"].map(|name| gpu.asked()[&(name, None)]), [1, 2], "{metric}");
    }
}

#[test]
fn a_wrong_list_in_either_step_is_caught() {
    let expected = trained(&Kernels::detect().unwrap(), Metric::Cosine, || ());
    for operation in ["kmeans", "quantize"] {
        let is_broken = Arc::new(AtomicBool::new(false));
        let switch = Arc::clone(&is_broken);
        // The first candidate, unless the lists are those of a search for many neighbours. A head has four words.
        let tamper = move |readings: &mut Vec<Vec<u32>>| {
            if switch.load(Relaxed) && (readings[1][0] as usize) < readings[2].len() {
                readings[3][0] ^= 1;
            }
        };
        let Some(gpu) = open(Options { tamper: Some(Arc::new(tamper)), ..options() }) else { return };
        let gpu = kernels(Arc::new(gpu));
        // The known answers have passed after this, so they cannot be what notices the fault.
        trained(&gpu, Metric::Cosine, || ());
        is_broken.store(operation == "kmeans", Relaxed);
        assert!(trained(&gpu, Metric::Cosine, || is_broken.store(true, Relaxed)) == expected, "{operation}");
        assert_eq!(gpu.asked().get(&(operation, Some(Fallback::Mismatch))), Some(&1), "{:?}", gpu.asked());
    }
}

#[test]
fn a_sample_that_exceeds_the_memory_goes_in_pieces() {
    let Some(gpu) = open(Options { memory_bytes: 1 << 20, ..options() }) else { return };
    let (data, options) =
        (floats(20_000 * 9, 2), KMeansOptions { k: 9, max_iterations: 2, seed: 1, metric: Metric::L2 });
    let fit = |kernels: &Kernels| kernels.kmeans(view(&data, 9), &options).unwrap();
    assert_eq!(by_gpu(fit(&kernels(Arc::new(gpu)))), fit(&Kernels::detect().unwrap()).value);
}
